package cli

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
)

// permissions has the ACL operations that a command needs, by resource type. A broker's refusal names only the type.
// A command that names the missing ACL itself has no row.
var permissions = map[string]struct{ cluster, topic, group string }{
	"acl allow":       {cluster: "Alter"},
	"acl deny":        {cluster: "Alter"},
	"acl explain":     {cluster: "Describe and DescribeConfigs"},
	"acl list":        {cluster: "Describe"},
	"acl remove":      {cluster: "Alter"},
	"config delete":   {cluster: "AlterConfigs", topic: "Describe and AlterConfigs", group: "AlterConfigs"},
	"config describe": {cluster: "DescribeConfigs", topic: "Describe and DescribeConfigs", group: "DescribeConfigs"},
	"config get":      {cluster: "DescribeConfigs", topic: "Describe and DescribeConfigs", group: "DescribeConfigs"},
	"config set":      {cluster: "AlterConfigs", topic: "Describe and AlterConfigs", group: "AlterConfigs"},
	"consume":         {topic: "Read", group: "Read"},
	"group delete":    {group: "Delete"},
	"group reset":     {topic: "Read", group: "Read"},
	"iceberg create":  {topic: "Read"},
	"produce":         {topic: "Write"},
	"quota list":      {cluster: "DescribeConfigs"},
	"quota remove":    {cluster: "AlterConfigs"},
	"quota set":       {cluster: "AlterConfigs"},
	"streams reset":   {topic: "Read on the inputs, and Delete on the internal topics", group: "Read"},
	"streams types":   {topic: "Read"},
	"topic alter":     {cluster: "Describe and Alter", topic: "Alter (for partitions) or AlterConfigs (for settings)"},
	"topic delete":    {topic: "Delete"},
	"topic trim":      {topic: "Delete"},
	"user add":        {cluster: "Alter"},
	"user import":     {cluster: "Alter"},
	"user list":       {cluster: "Describe"},
	"user remove":     {cluster: "Alter"},
	"view create":     {topic: "Read on the sources"},
	"view delete":     {topic: "Read, DescribeConfigs, AlterConfigs and Delete on the state topic, with --discard"},
	"view explain":    {topic: "Read on the sources"},
	"view verify":     {topic: "Read and DescribeConfigs on the sources, and Read on the view's topics"},
}

// withPermission adds the ACL that a command needs to an authorization error, and returns other errors unchanged.
func withPermission(cmd *cobra.Command, err error) error {
	_, name, _ := strings.Cut(cmd.CommandPath(), " ")
	needs := permissions[name]
	for _, on := range []struct {
		refusal              error
		operations, resource string
	}{
		{kerr.ClusterAuthorizationFailed, needs.cluster, "cluster"},
		{kerr.TopicAuthorizationFailed, needs.topic, "topic"},
		{kerr.GroupAuthorizationFailed, needs.group, "group"},
	} {
		if on.operations != "" && errors.Is(err, on.refusal) {
			err = fmt.Errorf("%w\n`%s` needs an ACL that allows %s on the %s", err, name, on.operations, on.resource)
		}
	}
	return err
}
