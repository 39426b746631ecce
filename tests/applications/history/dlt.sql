-- Sales of earlier loads, each with a row in the table for its nested list.
INSERT INTO shop.sale (id, amount, updated, _dlt_load_id, _dlt_id)
SELECT -n, 1, 0, 'past', md5(n::text) FROM generate_series(1, :rows) n;
INSERT INTO shop.sale__lines (product, _dlt_root_id, _dlt_parent_id, _dlt_list_idx, _dlt_id)
SELECT 'past', _dlt_id, _dlt_id, 0, 'line' || _dlt_id FROM shop.sale WHERE id < 0;
