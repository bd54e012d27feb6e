"""`metalswarm recover CLUSTER` restores a cluster that has lost its quorum for good."""

from typing import Annotated

import typer

from metalswarm.cli.arguments import Cluster, StackName, Yes, ask_unlock_key, context_of
from metalswarm.errors import PlanRefused
lazy from metalswarm.advice import naming_stack
lazy from metalswarm.cluster.verdict import Refuse
lazy from metalswarm.commands.cluster_backup.plan import decide_recovery, edits_after
lazy from metalswarm.commands.cluster_backup.recover import observe_recovery
lazy from metalswarm.commands.cluster_backup.recover import recover as carry_out
lazy from metalswarm.settings.validate import named_hosts

app = typer.Typer()


@app.command()
def recover(
    cluster: Cluster,
    dead: Annotated[
        list[str] | None, typer.Option(help="A host that is off for good, if its BMC cannot confirm it; repeatable.")
    ] = None,
    manager: Annotated[
        str | None, typer.Option(help="The manager to keep; default: the one with the latest raft log.")
    ] = None,
    yes: Yes = False,
    stack: StackName = None,
) -> None:
    """Restore a cluster that has lost its quorum, from the remaining managers and Consul servers."""
    with context_of(stack, cluster, writes=True) as (ctx, id_):
        named_hosts(ctx.fleet, dead or (), "--dead")
        named_hosts(ctx.fleet, [manager] if manager else (), "--manager")
        plan = decide_recovery(observe_recovery(ctx, id_), given_up=dead or (), founder=manager)
        if isinstance(plan, Refuse):
            raise PlanRefused(f"{cluster}: {plan.reason}", next_step=plan.next_step)
        for line in plan.lines():
            typer.echo(line, err=True)
        if not yes:
            typer.confirm("Continue with these steps?", abort=True)
        report = carry_out(ctx, id_, plan, ask_key=ask_unlock_key)
        generations = {name: ctx.fleet.hosts[name].generation for name in plan.dead}
        by_ssh = [name for name in plan.dead if not ctx.fleet.hosts[name].bmc or ctx.fleet.installs_over_ssh(name)]
    if report.servers:
        typer.echo(f"Consul of {cluster}: {', '.join(report.servers)}")
    if report.swarm:
        typer.echo(f"swarm {report.swarm} of {cluster}: managers {', '.join(report.managers)}")
    step = edits_after(cluster, generations, by_ssh) if plan.dead else "run `pulumi up --refresh`"
    typer.echo(f"next: {naming_stack(step, stack) if stack else step}")
