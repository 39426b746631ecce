"""What each run of a prepared query repeats: the test of its plan's age, and the choice of its variant."""
