"""The network of a running host."""

import yaml

from metalswarm.features.contract import OnHost
from metalswarm.features.network.plan import FILE, Seen
from metalswarm.features.network.trial import NetworkChange, change_network, prepare_network
from metalswarm.host.facts import observe_facts
from metalswarm.host.network_plan import configured_cards
from metalswarm.settings.sections.layout import NetworkSpec


class Host(OnHost[NetworkSpec, Seen]):
    _prepared: NetworkChange

    @property
    def why(self) -> str:
        return f"network: {self.spec}"

    def observe(self) -> Seen:
        if self.spec is None:
            return Seen({})
        content = self.ssh.read(FILE) or b""
        try:
            document = yaml.safe_load(content)["network"]
            configured_cards(document)
        except yaml.YAMLError, AttributeError, KeyError, TypeError:
            document = {}
        return Seen(document, observe_facts(self.ssh).nics if self.change.expected else None)

    def prepare(self) -> None:
        assert self.spec
        self._prepared = prepare_network(self.ctx, self.ssh, self.spec, self.observe())

    def apply(self) -> str:
        change_network(self.ctx, self.access, self._prepared)
        return ""
