"""The partitioned exchange: checked sums, fallbacks, and attacks on both."""
