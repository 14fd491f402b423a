# yaml-language-server: $schema=scenario.schema.json
name: rules_parameter_server
description: >-
  A trusted server and sixteen peers, four of whom send their gradients times -5 from the first step. The server
  mixes every gradient with its nearest neighbours before Krum chooses; two baselines show Krum alone and the
  plain mean under the same attack.
seed: 1

# A server aggregates; the rule is a pre-aggregator and what follows it.
protocol:
  name: parameter_server
  steps: 60
  rule:
    name: nnm
    then:
      name: krum

peers:
  count: 16

# Four of them, drawn at random, pull the other way.
adversaries:
  - name: sign_flip
    count: 4
    params:
      scale: 5

# Handwritten digits.
learning:
  evaluate_every: 5

# The same attack on other rules; then: null takes the second rule away.
baselines:
  krum_alone:
    protocol.rule: {name: krum, then: null}
  plain_mean:
    protocol.rule: {name: mean, params: {}, then: null}
