"""Dynamic resources, and the server that runs them."""

from metalswarm.former_packages import redirect_package

redirect_package(__name__)
