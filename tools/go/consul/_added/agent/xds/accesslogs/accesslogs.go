// Package accesslogs stands in for the configuration of Envoy's logs.
package accesslogs

import (
	"errors"

	"google.golang.org/protobuf/proto"
)

func MakeAccessLogs(...any) ([]proto.Message, error) {
	return nil, errors.New("the lab's Consul does not support Envoy")
}
