-- Jobs that are done, each with the event of its end.
INSERT INTO procrastinate_jobs (queue_name, task_name, args, status, attempts)
SELECT 'past', 'mail', jsonb_build_object('number', n), 'succeeded', 1 FROM generate_series(1, :rows) n;
INSERT INTO procrastinate_events (job_id, type, at)
SELECT id, 'succeeded', now() - id * interval '1 minute' + interval '30 seconds' FROM procrastinate_jobs;
