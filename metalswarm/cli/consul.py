"""`metalswarm consul CLUSTER` gives a person access to a cluster's Consul: command line, API and web page."""

import getpass
import shlex
import sys
from datetime import datetime, timedelta
from typing import Annotated

import typer

from metalswarm.cli.arguments import Cluster, StackName, context_of
from metalswarm.consul.secrets import USER_POLICY, create_user_token
lazy from metalswarm.cli.context import accepts_connections, write_private
lazy from metalswarm.consul.connect import leader_api
lazy from metalswarm.consul.spec import HTTPS_PORT, MemberSpec
lazy from metalswarm.features.closed_ports.workstation import admit_workstation
lazy from metalswarm.pki.authority import trusted
lazy from metalswarm.project.pulumi_cli import project_folder
lazy from metalswarm.settings.access import with_port

_HOURS = 12
# Longer than an election. A person waits for the answer.
_LEADER_SECONDS = 30.0

app = typer.Typer()


@app.command()
def consul(
    cluster: Cluster,
    policy: Annotated[str, typer.Option(help="Policy of the token; global-management gives all rights.")] = USER_POLICY,
    stack: StackName = None,
) -> None:
    """Print environment variables for Consul's command line, with a new token that ends after 12 hours.

    Use it as: eval "$(metalswarm consul CLUSTER)"
    """
    with context_of(stack, cluster) as (ctx, id_):
        spec = MemberSpec.asking(ctx.fleet, id_)
        with leader_api(ctx, spec, deadline=ctx.run.deadline(min(_LEADER_SECONDS, ctx.fleet.deadlines.consul))) as api:
            token = create_user_token(api, policy, f"{getpass.getuser()} of {ctx.fleet.owner}", hours=_HOURS)
            server = api.host
        # Includes the next CA, so that the variables work during a CA rotation.
        authorities = trusted(ctx.credentials.seeds(), id_, spec.identity.ca)
        access = ctx.access(server)
        if not access.outer:
            admit_workstation(ctx, [server])
        # The API listens only inside a private network.
        address = "127.0.0.1" if access.outer else access.address
        folder = project_folder() / ".metalswarm" / "consul" / f"{ctx.fleet.owner.replace('/', '.')}.{cluster}"
    write_private(folder, {"ca.pem": authorities, "token": token})
    url = f"https://{with_port(address, HTTPS_PORT)}"
    variables = {
        "CONSUL_HTTP_ADDR": url,
        "CONSUL_CACERT": str(folder / "ca.pem"),
        "CONSUL_HTTP_TOKEN_FILE": str(folder / "token"),
    }
    for name, value in variables.items():
        typer.echo(f"export {name}={shlex.quote(value)}")
    if sys.stdout.isatty():
        typer.echo(f'to set these variables: eval "$(metalswarm consul {cluster})"', err=True)
    typer.echo(f"web page: {url}/ui; log in with the token in {folder / 'token'}", err=True)
    typer.echo(f"the token ends at {datetime.now() + timedelta(hours=_HOURS):%Y-%m-%d %H:%M}", err=True)
    if access.outer:
        typer.echo(f"first run `metalswarm ssh --forward {HTTPS_PORT} {server}` in another shell", err=True)
    elif not accepts_connections(address, HTTPS_PORT):
        typer.echo(
            f"warning: {with_port(address, HTTPS_PORT)} does not answer this computer. To forward the port, run "
            f"`metalswarm ssh --forward {HTTPS_PORT} {server}` in another shell, and here "
            f"`export CONSUL_HTTP_ADDR=https://127.0.0.1:{HTTPS_PORT}`",
            err=True,
        )
