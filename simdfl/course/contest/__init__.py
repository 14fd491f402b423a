"""The contest: students' attacks against students' aggregators, each file in a process of its own."""
