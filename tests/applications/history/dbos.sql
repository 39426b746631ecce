-- Workflows that have ended, each with one step.
INSERT INTO dbos.workflow_status (workflow_uuid, status, name, executor_id, application_version, queue_name, created_at)
SELECT 'past-' || n, 'SUCCESS', 'past', 'a', '1', 'orders', 1600000000000 + n FROM generate_series(1, :rows) n;
INSERT INTO dbos.operation_outputs (workflow_uuid, function_id, function_name, output)
SELECT workflow_uuid, 1, 'charge', 'null' FROM dbos.workflow_status;
