"""Pretrained causal language models from Hugging Face, fine-tuned with LoRA, and text in their tokens.

``hub`` finds the files, ``architectures`` reads a configuration, ``checkpoints`` the weights, ``decoder``
computes, and ``lora`` and ``tokens`` are the model and the data set. Only JSON and safetensors are read: no code
of a repository runs. The libraries of the extra ``pretrained`` are imported when they are first needed.

It may import its parent's modules, and what these may; of the packages beside it, only ``engine``
and ``portable``.
"""
