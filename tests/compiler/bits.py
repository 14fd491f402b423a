"""Finds operations in a compiled program whose bits may differ from those of portable arithmetic.

Exact sums are made of integers, which may be held in float64. So it is float32 and narrower types that matter.
"""

import re

NARROW = r"(?:f32|f16|bf16)"
INSTRUCTION = re.compile(r"^\s+(?:ROOT )?%(\S+) = (\(.*?\)|\S+) ([\w-]+)\((.*)$", re.MULTILINE)
COMPUTATION = re.compile(r"^%(\S+) [^\n]*\{$(.*?)^\}", re.MULTILINE | re.DOTALL)
MOVING = {
    *("parameter", "constant", "iota", "tuple", "get-tuple-element", "copy", "bitcast", "bitcast-convert"),
    *("broadcast", "reshape", "transpose", "reverse", "slice", "concatenate", "pad", "gather", "select"),
    *("dynamic-slice", "dynamic-update-slice", "fusion", "call", "while", "conditional", "sort", "opt-barrier"),
}
ROUNDED_ONCE = {"add", "subtract", "multiply", "convert"}
EXACT = {"abs", "negate", "sign", "maximum", "minimum", "clamp", "floor", "ceil", "round-nearest-even"}
CORRECTED = {"divide", "sqrt"}
"""These only give estimates. That integers correct them is not seen here, but by a device's known results."""
APPROXIMATE = {"exponential", "log", "tanh", "logistic", "rsqrt", "sine", "cosine", "erf"}
COMBINING = {"reduce", "reduce-window", "scatter"}

PTX_ON_FLOATS = re.compile(rf"^\s*(?:@!?%\w+\s+)?([a-z][\w.:]*\.(?:{NARROW}|tf32)(?:x2)?[\w.]*)\s", re.MULTILINE)
HARMLESS_PTX = re.compile(
    r"(ld|st|mov|selp|setp|set|abs|neg|min|max|copysign|testp)\..*"
    r"|(add|sub|mul)\.rn\.f32"  # without .rn, the assembler may fuse them
    r"|cvt\.(?!.*tf32).*"
    r"|(div\.(full|rn)|sqrt\.(approx|rn))\.f32"
)
COARSE_PTX = re.compile(r"\.ftz|^cvt\..*\.b?f16(x2)?\.f32$")
"""Flushing to zero, and rounding to 16 bits."""


def in_hlo(hlo):
    """Return operations that are approximate, or that add floats in an order of the compiler's choice."""
    bodies = dict(COMPUTATION.findall(hlo))
    found = set()
    for _, shape, operation, rest in INSTRUCTION.findall(hlo):
        if operation == "custom-call":
            target = re.search(r'custom_call_target="([^"]+)"', rest)[1]
            if "cudnn" in target or re.search(rf"\b{NARROW}\[", shape):  # cuDNN may use FFT or Winograd
                found.add(target)
        elif operation == "convolution":  # in a fusion that cuDNN computes, so in any type
            found.add(operation)
        elif not re.search(rf"\b{NARROW}\[", shape):
            if operation in APPROXIMATE:
                found.add(operation)
        elif operation in ROUNDED_ONCE and re.search(r"\bb?f16\[", shape):
            found.add(f"{operation} in 16 bits")
        elif operation in COMBINING:
            body = bodies[re.search(r"to_apply=%([\w.-]+)", rest)[1]]
            if re.search(rf"= {NARROW}\[\] (add|multiply)\(", body):
                found.add(operation)
        elif operation not in MOVING | ROUNDED_ONCE | EXACT | CORRECTED:
            found.add(operation)
    return found


def in_ptx(ptx):
    """Return instructions that fuse, approximate, flush to zero, use TF32 or add floats atomically."""
    used = set(PTX_ON_FLOATS.findall(ptx))
    return {each for each in used if COARSE_PTX.search(each) or not HARMLESS_PTX.fullmatch(each)}
