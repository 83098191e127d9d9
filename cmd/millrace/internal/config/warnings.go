package config

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/admin/effects"
	"github.com/millrace-io/millrace/internal/rules/contract"
)

// WarnOfEffects warns of settings that the cluster accepts, but that will not do what the user expects.
func WarnOfEffects(cmd *cobra.Command, cl *command.Cluster, values map[string]string) {
	if cl.Client == nil { // controllers do not list the settings of brokers
		return
	}
	ctx := cmd.Context()
	if !contract.NeedsRegistry(values) {
		return
	}
	brokers, _ := cl.Admin.ListBrokers(ctx) // without an answer there is no warning
	for _, b := range brokers {
		if settings, _ := (configs.Query{Kind: configs.Broker, Keys: []string{configs.RegistryURL}}).Of(ctx, cl.Client, fmt.Sprint(b.NodeID)); settings.LacksRegistry() {
			cmd.PrintErrf("millrace: broker %d has no %s, so it cannot validate the topic's records\n", b.NodeID, configs.RegistryURL)
			return
		}
	}
}

// WarnOfUnits warns of the settings of a new topic that were probably given in another unit.
func WarnOfUnits(cmd *cobra.Command, values map[string]string) {
	// Verdict: harmless.
	command.Warn(cmd, effects.OfUnits(configs.Changes(values, nil))...)
}
