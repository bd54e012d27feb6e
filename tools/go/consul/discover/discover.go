// Package discover stands in for github.com/hashicorp/go-discover, whose cloud clients are a quarter of Consul's build.
// A lab's servers join by address.
package discover

import (
	"fmt"
	"log"
)

type Provider any

var Providers map[string]Provider

type Discover struct{}

type Option func()

func New(...Option) (*Discover, error)         { return &Discover{}, nil }
func WithUserAgent(string) Option              { return nil }
func WithProviders(map[string]Provider) Option { return nil }

func (*Discover) Names() []string { return nil }

func (*Discover) Addrs(config string, _ *log.Logger) ([]string, error) {
	return nil, fmt.Errorf("this Consul finds no servers by %q: name their addresses", config)
}
