"""What earlier releases have stored, in the terms of today's code. No other package knows that they exist."""
