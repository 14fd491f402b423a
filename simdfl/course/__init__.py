"""The university course: four units with their notebooks, its export as a folder, and the contest."""
