from simdfl.api import audit as audit
from simdfl.api import load as load
from simdfl.api import plan as plan
from simdfl.api import simulate as simulate
from simdfl.api import vary as vary
from simdfl.errors import UserError as UserError

JAX_SETTINGS_HOLD: bool
REVISION: str
SETTINGS_HOLD: bool
__version__: str
