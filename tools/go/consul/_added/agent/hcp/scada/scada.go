// Package scada stands in for the tunnel to HashiCorp's cloud.
package scada

import (
	"errors"
	"net"
)

type Provider interface {
	Listen(string) (net.Listener, error)
	SessionStatus() string
	Start() error
	Stop() error
	UpdateMeta(map[string]string)
}

func New(...any) (Provider, error) { return nil, errors.New("the lab's Consul cannot connect to a cloud") }
func IsCapability(net.Addr) bool   { return false }
