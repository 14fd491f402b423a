# yaml-language-server: $schema=scenario.schema.json
name: language_model
description: >-
  Eight peers train a transformer of 117,000 parameters to write the Python language reference, character by character;
  two of them, drawn at random, push the wrong way and lose their stakes. The text is the one that this Python carries
  for its help(). The beacon uses a toy group without secrecy.
seed: 1

# Forty steps of the verified protocol.
protocol:
  steps: 40
peers:
  count: 8
topology:
  name: complete

# Two of eight, from the first step on.
adversaries:
  - name: sign_flip
    count: 2

# The job must withstand both. That is one more than simdfl assumes by itself: they could stop it.

# Samples are windows of 64 characters; accuracy is that of all next characters. For a text file of your own use
# dataset: {name: text, params: {file: ...}}, in the folder SIMDFL_DATA; tiny_shakespeare is downloaded.
learning:
  dataset:
    name: python_reference
    params:
      context: 64
      n_test: 256
  model:
    name: transformer
    params: {width: 64, depth: 2, heads: 4}
  batch_size: 16
  optimiser:
    name: adam
    learning_rate: 0.003

# Additive integers in place of an elliptic curve: the same messages, quickly computed.
beacon:
  group: ideal
