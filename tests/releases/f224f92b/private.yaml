name: private
description: A run on private data whose partition is stated with the keys of learning.privacy.
protocol: {steps: 4, validators: 1, arithmetic: {name: portable}}
peers: {count: 6}
topology: complete
beacon: {group: ideal}
learning:
  model: logistic
  privacy: {data: private, partition: dirichlet, alpha: 2.0}
baselines:
  even: {protocol.name: all_reduce, learning.privacy.alpha: 100}
