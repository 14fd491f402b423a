"""What the data sets and loaders of PyTorch and Hugging Face yield, read once; start at ``loaded_samples``.

It may import only the bottom layer of simdfl.
"""
