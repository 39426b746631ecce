"""From syntax trees to plans: names are looked up and types assigned."""
