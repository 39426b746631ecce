-- Jobs that are done, and too young for the archive.
INSERT INTO pgboss.job (name, data, state, started_on, completed_on, policy)
SELECT 'mail', jsonb_build_object('number', -n), 'completed', now(), now(), 'standard' FROM generate_series(1, :rows) n;
