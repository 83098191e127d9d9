package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// kafkaFlags say what to type for an option of Kafka's scripts, by the command and the option's name.
var kafkaFlags = map[string]string{
	"consume from-beginning":    "consume starts at the beginning by default, so leave it out; --follow also waits for new records",
	"consume max-messages":      "use --count",
	"consume offset":            "use --from OFFSET",
	"consume isolation-level":   "use --isolation",
	"consume formatter":         "use --format or --output json",
	"consume consumer-property": "use --property",
	"consume consumer.config":   "use --command-config",
	"produce producer-property": "use --property",
	"produce producer.config":   "use --command-config",
	"produce compression-codec": "use --compression",
	"produce file":              "files are arguments: `millrace produce TOPIC FILE...`",
	"consume where":             "`millrace export TOPIC --where CONDITION` selects records",
	"topic list":                "use `millrace topic list`",
	"topic create":              "use `millrace topic create TOPIC`",
	"topic describe":            "use `millrace topic describe TOPIC`",
	"topic alter":               "use `millrace topic alter TOPIC`",
	"topic delete":              "use `millrace topic delete TOPIC`",
	"group list":                "use `millrace group list`",
	"group describe":            "use `millrace group describe GROUP`",
	"group reset-offsets":       "use `millrace group reset GROUP`",
}

// flagHint returns what to type in place of an unknown flag that users know from Kafka's scripts or other commands, or "".
func flagHint(cmd *cobra.Command, flag string) string {
	if hint := kafkaFlags[strings.TrimPrefix(cmd.CommandPath(), "millrace ")+" "+flag]; hint != "" {
		return hint
	}
	if (flag == "brokers" || flag == "broker") && cmd.Flags().Lookup("bootstrap-server") != nil {
		return "use --bootstrap-server"
	}
	if cmd.Flags().Lookup("dry-run") != nil {
		switch flag {
		case "plan":
			return "use --dry-run"
		case "execute":
			return "the command acts without it, and --dry-run only checks"
		}
	}
	if (flag == "topic" || flag == "group") && strings.Contains(cmd.Use, " "+strings.ToUpper(flag)) {
		return fmt.Sprintf("the %s is an argument: `%s %s`", flag, cmd.Parent().CommandPath(), cmd.Use)
	}
	return ""
}
