"""GPUs as XLA's deviceless compiler needs them, with their published figures, and compiling for them."""

import tempfile
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import NamedTuple

import jax
from jax.experimental import topologies
from jax.sharding import Mesh, NamedSharding, PartitionSpec

GIB = 2**30
jax.config.update("jax_enable_compilation_cache", False)  # the compiler must really run


@dataclass(frozen=True)
class Card:
    name: str
    capability: tuple[int, int]
    cores: int
    fpus_per_core: int
    threads_per_core: int
    shared_kib: int
    clock_ghz: float
    bandwidth_gb_per_s: int
    cache_mib: int
    memory_gib: int

    def description(self):
        """Return XLA's GpuTargetConfigProto as text."""
        major, minor = self.capability
        return f"""
            platform_name: "CUDA"
            device_description_str: "{self.name}"
            dnn_version_info {{ major: 9 minor: 12 }}
            gpu_device_info {{
                cuda_compute_capability {{ major: {major} minor: {minor} }}
                core_count: {self.cores}
                fpus_per_core: {self.fpus_per_core}
                clock_rate_ghz: {self.clock_ghz}
                threads_per_warp: 32
                threads_per_block_limit: 1024
                threads_per_core_limit: {self.threads_per_core}
                registers_per_block_limit: 65536
                registers_per_core_limit: 65536
                block_dim_limit_x: {2**31 - 1}
                block_dim_limit_y: 65535
                block_dim_limit_z: 65535
                shared_memory_per_block: {48 * 1024}
                shared_memory_per_block_optin: {(self.shared_kib - 1) * 1024}
                shared_memory_per_core: {self.shared_kib * 1024}
                l2_cache_size: {self.cache_mib * 2**20}
                memory_bandwidth: {self.bandwidth_gb_per_s * 10**9}
                device_memory_size: {self.memory_gib * GIB}
            }}"""


A100 = Card("NVIDIA A100-SXM4-40GB", (8, 0), 108, 64, 2048, 164, 1.41, 1555, 40, 40)
RTX4090 = Card("NVIDIA GeForce RTX 4090", (8, 9), 128, 128, 1536, 100, 2.52, 1008, 72, 24)
CARDS = {"a100": A100, "rtx4090": RTX4090}
"""One with fast float64, and one without."""


class Compiled(NamedTuple):
    """What the compiler has made of a program: its optimised HLO, the PTX of its kernels, and its memory."""

    hlo: str
    ptx: str
    needed_bytes: int


@cache
def device(card):
    """Return a device that can be compiled for, but not computed on. Without the compiler, this raises."""
    described = card.description()
    return topologies.get_topology_desc(card.name, "cuda", target_config=described, topology="1x1x1").devices[0]


def compile_for(card, exported, **options):
    """Compile an exported program under this process's XLA_FLAGS, and under further options."""
    place = NamedSharding(Mesh([device(card)], "card"), PartitionSpec())
    with tempfile.TemporaryDirectory() as folder, jax.enable_x64(True):  # the program's own types are fixed
        arguments = [jax.ShapeDtypeStruct(one.shape, one.dtype, sharding=place) for one in exported.in_avals]
        lowered = jax.jit(exported.call, out_shardings=place).lower(*arguments)
        compiled = lowered.compile({"xla_dump_to": folder, "xla_dump_emitter_re": "ptx", **options})
        ptx = "\n".join(file.read_text() for file in Path(folder).glob("*.ptx"))
    memory = compiled.memory_analysis()
    needed_bytes = memory.argument_size_in_bytes + memory.output_size_in_bytes + memory.temp_size_in_bytes
    return Compiled(compiled.as_text(), ptx, needed_bytes)
