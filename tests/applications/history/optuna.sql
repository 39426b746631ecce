-- A hundred earlier studies, whose trials have a parameter and a value each.
INSERT INTO studies (study_name) SELECT 'past ' || n FROM generate_series(1, 100) n;
INSERT INTO study_directions (direction, study_id, objective)
SELECT 'MINIMIZE', study_id, 0 FROM studies WHERE study_name LIKE 'past%';
INSERT INTO trials (number, study_id, state, datetime_start, datetime_complete)
SELECT n - 1, study_id, 'COMPLETE', now(), now()
FROM studies, generate_series(1, :rows / 100) n WHERE study_name LIKE 'past%';
INSERT INTO trial_params (trial_id, param_name, param_value, distribution_json)
SELECT trial_id, 'x', number % 10, '{"name": "IntDistribution", "attributes": {"low": 0, "high": 9}}' FROM trials;
INSERT INTO trial_values (trial_id, objective, value, value_type) SELECT trial_id, 0, number, 'FINITE' FROM trials;
