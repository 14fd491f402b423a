# yaml-language-server: $schema=scenario.schema.json
name: thousand_peers
description: >-
  A thousand peers make one step of the verified protocol with a transformer of 117,000 parameters that learns the Python
  language reference: every peer computes a gradient, signs, broadcasts, sends it to all others and checks what
  it receives. The beacon is a trusted dealer, and the network uses the compiled engine. It needs minutes, and
  several GB of memory.
seed: 1

protocol:
  verification: sampled  # validators alone; without this line, a job gets the safe defaults
  steps: 1
  validators: 10
peers:
  count: 1000
topology:
  name: random_regular
  params:
    degree: 8

# The compiled network engine; no access link is a bottleneck.
network:
  fidelity: kernel
  bandwidth: unlimited

learning:
  dataset:
    name: python_reference
  model:
    name: transformer
  batch_size: 32

# Sharings among a thousand peers would be a billion group operations.
beacon:
  scheme: ideal
  group: ideal
  epoch_outputs: 12
