"""The browser libraries of the console: their versions, and the program that installs them."""
