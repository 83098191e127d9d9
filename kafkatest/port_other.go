//go:build !linux

package kafkatest

import "testing"

// reservePort reserves nothing: on other systems a listener cannot share a port with a socket that reserves it.
func reservePort(testing.TB) (string, error) { return anyPort, nil }
