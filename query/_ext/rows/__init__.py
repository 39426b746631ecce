"""Reading, writing, filtering and computing rows and documents."""
