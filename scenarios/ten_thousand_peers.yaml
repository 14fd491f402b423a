# yaml-language-server: $schema=scenario.schema.json
name: ten_thousand_peers
description: >-
  Ten thousand peers with models of their own, on home links around the world; in each step a peer sends its model
  to one other, twice as far around a circle as in the step before. After fourteen steps everybody has heard of
  everybody.

# One message a peer and step, whatever the number of peers; step first, then mix.
protocol:
  name: gossip_sgd
  steps: 15
  rule:
    name: mixing
  gossip:
    order: adapt_then_combine
    partners: one_peer_exponential

# Links to the peers 1, 2, 4, … 8192 places on.
peers:
  count: 10_000
  speed_spread: 0.3
topology:
  name: exponential

# Measured home links, on the compiled network engine.
network:
  fidelity: kernel
  bandwidth: gervais2016
  jitter_tail: pareto
  loss: 0.001

# A linear model on handwritten digits.
learning:
  model:
    name: logistic
  batch_size: 16
  optimiser:
    name: sgd
    learning_rate: 0.1
  evaluate_every: 5
