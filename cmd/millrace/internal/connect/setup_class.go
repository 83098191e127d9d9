package connect

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// NamesOf returns the connectors whose class has a text, sorted.
func (s Setup) NamesOf(cmd *cobra.Command, class string) (names []string, err error) {
	var all map[string]struct {
		Info struct{ Config map[string]string }
	}
	_, err = s.get(cmd, "/connectors?expand=info", &all)
	for name, c := range all {
		if strings.Contains(c.Info.Config["connector.class"], class) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, err
}
