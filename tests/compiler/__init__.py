"""The programs of real runs, compiled by XLA for NVIDIA GPUs that are not there: `make gpu-compiler`."""
