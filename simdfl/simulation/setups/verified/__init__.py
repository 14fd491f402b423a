"""The setup of the verified protocol; ``setup`` puts its parts together."""
