# yaml-language-server: $schema=../sweep.schema.json
name: privacy
description: >-
  What differential privacy, secure aggregation and verification cost, and how each fares as up to three of twelve
  peers send their gradient times -1000. It needs the extra privacy.
base:
  name: privacy
  protocol: {name: parameter_server, steps: 60}
  peers: {count: 12}
  learning:
    dataset: {name: digits, params: {test_fraction: 0.3322}} # leaves 100 samples for each peer
    model: logistic
    optimiser: {name: sgd, learning_rate: 1.0}
    privacy: {data: private}
seeds: 5

variants:
  training:
    plain: {}
    plain, CAF: {protocol.rule: caf}
    clipped:
      learning.privacy.dp: {unit: sample, clip: 1.0, noise_multiplier: 0}
    clipped, trimmed mean:
      learning.privacy.dp: {unit: sample, clip: 1.0, noise_multiplier: 0}
      protocol.rule: trimmed_mean
    clipped, CAF:
      learning.privacy.dp: {unit: sample, clip: 1.0, noise_multiplier: 0}
      protocol.rule: caf
    DP:
      learning.privacy.dp: {unit: sample, clip: 1.0, noise_multiplier: 2}
    DP, trimmed mean:
      learning.privacy.dp: {unit: sample, clip: 1.0, noise_multiplier: 2}
      protocol.rule: trimmed_mean
    DP, CAF:
      learning.privacy.dp: {unit: sample, clip: 1.0, noise_multiplier: 2}
      protocol.rule: caf
    secure sum: {protocol.name: secure_aggregation}
    secure buckets, median:
      protocol: {name: secure_aggregation, params.bucket_size: 3, rule: median}
    verified:
      protocol: {name: verified, verification: sampled, clip_radius: 1.0}
      beacon.group: ideal
      contracts.assumed_byzantine: 3
  attackers:
    none: {}
    one: {adversaries: [{name: sign_flip, count: 1, params: {scale: 1000}}]}
    two: {adversaries: [{name: sign_flip, count: 2, params: {scale: 1000}}]}
    three: {adversaries: [{name: sign_flip, count: 3, params: {scale: 1000}}]}
