package gssapi

import (
	"context"
	"net"
	"strings"
	"time"
)

// hostName returns the name by which a KDC knows a host. Principals have names and no addresses, so those are looked up, as in Kafka's clients.
func hostName(host string) string {
	if net.ParseIP(host) == nil {
		return strings.ToLower(strings.TrimSuffix(host, "."))
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	names, err := net.DefaultResolver.LookupAddr(ctx, host)
	if err != nil || len(names) == 0 {
		return host
	}
	return strings.ToLower(strings.TrimSuffix(names[0], "."))
}
