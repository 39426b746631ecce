-- Jobs for the years to come. None is ever due, so all may have the state of the one that the migration has added.
INSERT INTO jobs_a SELECT 'later-' || n, next_run_time + n, job_state FROM jobs_a, generate_series(1, :rows) n;
INSERT INTO jobs_b SELECT * FROM jobs_a ON CONFLICT DO NOTHING;
