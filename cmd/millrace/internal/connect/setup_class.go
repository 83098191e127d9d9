package connect

import (
	"slices"

	"github.com/spf13/cobra"
)

// NamesOf returns the connectors whose configurations are wanted.
func (s Setup) NamesOf(cmd *cobra.Command, wanted func(props map[string]string) bool) (names []string, err error) {
	var all map[string]struct {
		Info struct{ Config map[string]string }
	}
	_, err = s.get(cmd, "/connectors?expand=info", &all)
	for name, c := range all {
		if wanted(c.Info.Config) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, err
}
