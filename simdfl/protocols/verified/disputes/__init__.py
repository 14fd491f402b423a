"""Verification and disputes: recomputation, the evidence that it needs, challenges and votes."""
