// Package xds stands in for the server that configures Envoy. It registers no gRPC service.
package xds

import (
	"github.com/armon/go-metrics/prometheus"
	"github.com/hashicorp/consul/agent/proxycfg-sources/catalog"
)

type ProxyConfigSource = catalog.Watcher

type Server struct{}

func NewServer(...any) *Server { return &Server{} }
func (*Server) Register(any)   {}

var (
	StatsCounters  []prometheus.CounterDefinition
	StatsGauges    []prometheus.GaugeDefinition
	StatsSummaries []prometheus.SummaryDefinition
)
