-- Results of the last hours, a hundred of them old enough to expire; and messages that have been delivered.
INSERT INTO celery_taskmeta (id, task_id, status, date_done)
SELECT -n, md5(n::text), 'SUCCESS', now() - CASE WHEN n <= 100 THEN interval '3 days' ELSE interval '1 hour' END
FROM generate_series(1, :rows) n;
INSERT INTO kombu_message (id, visible, timestamp, payload, version, queue_id)
SELECT -n, false, now() - n * interval '1 second', '{}', 1, (SELECT min(id) FROM kombu_queue)
FROM generate_series(1, :rows) n;
