"""Dynamic resources, and the server that runs them."""

from metalswarm.compat.modules import redirect_package

redirect_package(__name__)
