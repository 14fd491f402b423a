"""Results of shipped scenarios, compared with recorded ones (`record`) or with another commit's (`compare`)."""
