"""Operations on single values: arithmetic, casts, orders and paths into documents, and the expressions over them."""
