"""From text to syntax trees: PostgreSQL's parser, and what comes before and after it."""
