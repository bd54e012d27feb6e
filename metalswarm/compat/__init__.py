"""Reading of what earlier releases have stored."""
