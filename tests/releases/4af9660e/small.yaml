name: small
base: small-run.yaml
set: {protocol.steps: 3, beacon.group: ideal, adversaries.0.start_step: 1}
variants:
  training:
    verified: {}
    server: {protocol.name: parameter_server, network.server.uplink_mbps: 50}
seeds: [1, 2]
