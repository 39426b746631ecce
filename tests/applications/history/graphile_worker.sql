-- Jobs for the days to come; those that are done are not kept.
SELECT count(*) FROM graphile_worker.add_jobs(ARRAY(
    SELECT ('mail', '{}', NULL, now() + interval '1 day' + n * interval '1 minute', NULL, NULL, NULL, NULL)
        ::graphile_worker.job_spec
    FROM generate_series(1, :rows) n
));
