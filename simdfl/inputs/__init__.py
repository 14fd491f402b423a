"""What users write into a scenario: files by name, and values with units."""
