# yaml-language-server: $schema=../sweep.schema.json
name: overhead
description: Time, machine-hours, bytes and fees until a target accuracy, with canaries, attackers and slower links.
base: ../cross_silo.yaml
seeds: 3
set:
  network.host: ideal  # links alone
one_at_a_time:
  canaries:
    in 2 % of the updates: {protocol.canary_permille: 20}
    in 20 % of the updates: {protocol.canary_permille: 200}
  # Nearly as long as it can without being suspended.
  one attacker that:
    delays by 4 min: {adversaries: [{name: delayer, count: 1, params: {delay_s: 240}}]}
  four attackers that:
    flip signs: {adversaries: [{name: sign_flip, fraction: 0.3, start_step: 2, params: {scale: 5}}]}
  links:
    of 100 Mbit/s: {network.uplink_mbps: 100, network.downlink_mbps: 100}
