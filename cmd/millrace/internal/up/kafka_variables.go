//go:build unix

package up

import (
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/container/variables"
)

// warnOfKafkaVariables names the variables that would configure a broker in Kafka's images. A compose file that only changes the
// image has them, and they may ask for listeners or logins.
func warnOfKafkaVariables(cmd *cobra.Command, _ []string) {
	if names := variables.Among(os.Environ()); len(names) > 0 {
		fmt.Fprintf(cmd.ErrOrStderr(), "millrace: up ignores %s; the image millrace-kafka and `millrace container` read such variables\n",
			strings.Join(names, ", "))
	}
}
