"""Operations on encoded values: orders, paths into documents, ranges, times and hashes."""
