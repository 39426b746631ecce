-- The log of jobs that are done; the queue itself keeps none of them.
INSERT INTO pgqueuer_log (created, job_id, status, priority, entrypoint, aggregated)
SELECT now() - n * interval '1 minute', -n, 'successful', 0, 'mail', true FROM generate_series(1, :rows) n;
