-- Runs of a flow that have ended in the last days, each with a task and a line in the log.
INSERT INTO flow (name) VALUES ('past');
INSERT INTO flow_run (flow_id, name, state_type, state_name, expected_start_time, start_time, end_time)
SELECT id, 'past-' || n, 'COMPLETED', 'Completed', at, at, at
FROM flow, generate_series(1, :rows) n, LATERAL (SELECT now() - n * interval '10 seconds' AS at) moment
WHERE name = 'past';
INSERT INTO task_run (flow_run_id, name, task_key, dynamic_key, state_type, state_name)
SELECT id, name, 'past', '0', 'COMPLETED', 'Completed' FROM flow_run;
INSERT INTO log (name, level, flow_run_id, message, timestamp) SELECT name, 20, id, 'done', end_time FROM flow_run;
