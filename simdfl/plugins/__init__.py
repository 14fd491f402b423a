"""How a name, a ``module:Name`` or a Python object in a scenario becomes code with its parameters bound."""
