"""The commands of `metalswarm` as data."""


def commands_of(command, name="metalswarm"):
    """List each command with its flags and arguments."""
    context = command.make_context(name, [], resilient_parsing=True)
    yield name, {word for one in command.get_params(context) for word in (*one.opts, *one.secondary_opts)}
    if hasattr(command, "list_commands"):
        for below in command.list_commands(context):
            yield from commands_of(command.get_command(context, below), f"{name} {below}")
