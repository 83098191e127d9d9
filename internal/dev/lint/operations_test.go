package lint

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// operations has the requests that a package builds for all front ends, and kadm's methods that send the same.
var operations = map[string]struct{ requests, methods string }{
	"internal/admin/topics":   {`CreateTopics|CreatePartitions|DeleteTopics`, `(Create|Delete)Topics?|(Create|Update)Partitions`},
	"internal/admin/configs":  {`(Describe|Alter|IncrementalAlter)Configs`, `(Describe|Alter)(Topic|Broker)Configs\w*`},
	"internal/client/offsets": {`ListOffsets`, `List\w*Offsets\w*`},
	"internal/admin/groups":   {`DeleteGroups|OffsetCommit|AlterShareGroupOffsets`, `DeleteGroups?`},
	"internal/admin/access":   {`\w+ACLs|\w+ClientQuotas`, `\w+ACLs|\w+ClientQuotas`},
	"internal/admin/moves":    {`DescribeLogDirs|\w+Partition\w+ssignments|ElectLeaders`, `Describe\w+LogDirs|\w+Partition\w+ssignments|ElectLeaders`},
}

func TestFrontEndsBuildNoRequestThatAnOperationHas(t *testing.T) {
	sources := make(map[string][]byte)
	for _, dir := range []string{"cmd", "internal/services/console", "internal/services/restproxy"} {
		if err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
			if err == nil && strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go") {
				sources[path], err = os.ReadFile(path)
			}
			return err
		}); err != nil {
			t.Fatal(err)
		}
	}
	for name, o := range operations {
		own := regexp.MustCompile(`kmsg\.(New|NewPtr)?(` + o.requests + `)Request[({]|([aA]dmin|\))\.(Validate)?(` + o.methods + `)\b`)
		for path, source := range sources {
			if found := own.Find(source); found != nil {
				t.Errorf("%s has %s: use %s", path, found, name)
			}
		}
	}
}
