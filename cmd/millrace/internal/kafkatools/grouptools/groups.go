package grouptools

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/cmd/millrace/internal/kafkatools/tool"
	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
)

// groupsTimeout is how long kafka-groups waits for the list.
const groupsTimeout = 30 * time.Second

// groupTypes are the types of groups by their names in lower case.
var groupTypes = map[string]string{"classic": "Classic", "consumer": "Consumer", "share": "Share", "streams": "Streams"}

func Groups(c *tool.Call) error {
	o := tool.NewOptions("Lists classic, consumer, share and streams groups.",
		tool.Option{Name: "bootstrap-server", Kind: tool.Text, Label: "server to connect to", Help: "REQUIRED: The bootstrap brokers."},
		tool.Option{Name: "command-config", Kind: tool.Text, Label: "command config property file", Help: "A client properties file."},
		tool.Option{Name: "list", Help: "List the groups."},
		tool.Option{Name: "group-type", Kind: tool.Text, Label: "type", Help: "Only groups of a type: classic, consumer, share or streams."},
		tool.Option{Name: "protocol", Kind: tool.Text, Label: "protocol", Help: "Only groups of a protocol type, such as consumer or connect."},
		tool.Option{Name: "consumer", Help: "Only groups of consumers: those of type consumer, and those of type classic whose protocol type is consumer or empty."},
		tool.Option{Name: "share", Help: "Only share groups."},
		tool.Option{Name: "streams", Help: "Only streams groups."},
	)
	v, err := o.ReadRequiring(c.Args, "bootstrap-server")
	if err != nil {
		return err
	}
	if err := checkGroups(v); err != nil {
		return err
	}
	if err := printGroups(c, v); err != nil {
		return &tool.Exit{Code: 1, Stdout: "Error while executing groups command : " + kafkaerr.Explain(err).Error()}
	}
	return nil
}

func checkGroups(v *tool.Values) error {
	if !v.Has("list") {
		return v.Options.Misuse("Command must include exactly one action: --list.")
	}
	if v.Has("group-type") && groupTypes[strings.ToLower(v.Get("group-type"))] == "" {
		return tool.Terse("--group-type must be a valid group type.")
	}
	return cmp.Or(
		v.Exclude("consumer", "group-type", "protocol", "share", "streams"),
		v.Exclude("share", "consumer", "group-type", "protocol", "streams"),
		v.Exclude("streams", "consumer", "group-type", "protocol", "share"))
}

func printGroups(c *tool.Call, v *tool.Values) error {
	admin, err := c.Admin(v)
	if err != nil {
		return err
	}
	defer admin.Close()
	ctx, cancel := context.WithTimeout(c, groupsTimeout)
	defer cancel()
	all, err := groups.List(ctx, admin.Raw, nil, nil)
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(g *groups.Group) bool { return !wantsGroup(v, g) })
	width := 20
	for _, g := range all {
		width = max(width, len(g.Name), len(typeName(g)), len(g.Protocol))
	}
	c.Printf("%-*s %-*s %-*s\n", width, "GROUP", width, "TYPE", width, "PROTOCOL")
	for _, g := range all {
		c.Printf("%-*s %-*s %-*s \n", width, g.Name, width, typeName(g), width, g.Protocol)
	}
	return nil
}

// wantsGroup reports whether the options that filter leave a group in.
func wantsGroup(v *tool.Values, g *groups.Group) bool {
	switch {
	case v.Has("group-type"):
		return strings.EqualFold(typeName(g), v.Get("group-type")) && (!v.Has("protocol") || g.Protocol == v.Get("protocol"))
	case v.Has("protocol"):
		return g.Protocol == v.Get("protocol")
	case v.Has("consumer"):
		return g.OfConsumers()
	case v.Has("share"):
		return g.Type == groups.Share
	case v.Has("streams"):
		return g.Type == groups.Streams
	}
	return true
}

// typeName is the type of a group as Kafka's tools print it: "" if the broker does not report it.
func typeName(g *groups.Group) string {
	if g.Untyped {
		return ""
	}
	return groupTypes[g.Type]
}
