"""The server that runs the dynamic providers for the engine."""

CONTENTS = "pulumi-python:index:contents"
"""Token of the function that looks at the living clusters of an `owner`."""

DESTROY = "pulumi-python:index:destroy"
"""Token of the function that tells the program if this run is `pulumi destroy`, and the `refusal` of a state that does
not belong to the `owner` and `stack`.
"""

LOAD = "pulumi-python:index:load"
"""Token of the function that a program calls first. It watches the program's `lock`. Unless this is a `preview`, it
imports the modules for a look at the living clusters of `owner`, while the program starts.
"""

SECRECY = "pulumi-python:index:secrecy"
"""Token of the function that takes the `secrecy` of the settings. The engine tells the provider of no secret."""

SETTINGS = "pulumi-python:index:settings"
"""Token of the function that takes the `fleet` document of a program that has its settings in Python."""

SUMMARY = "pulumi-python:index:summary"
"""Token of the function that returns the summary of a preview."""
