"""Teams: accounts whose members look after their own keys and colleagues."""
