package offline

import (
	"bytes"
	"fmt"
	"path"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// RefuseZooKeeper returns an error if a directory belongs to a broker whose metadata is in ZooKeeper. Its topics would be unknown
// here. A broker in the last step of Kafka's migration to KRaft passes: it has a metadata log, and no vote.
func (o FormatOptions) RefuseZooKeeper(dir string) error {
	if o.FS == nil {
		o.FS = vfs.OS
	}
	text, _ := vfs.ReadFile(o.FS, path.Join(dir, propertiesFile)) // ReadProperties reports a file that is missing or damaged
	properties, err := config.ParseProperties(bytes.NewReader(text))
	if err != nil {
		return nil
	}
	if version, _ := properties.Get("version"); version != "0" {
		return nil
	}
	if _, err := o.FS.Stat(path.Join(o.MetadataLogDir, kafka.MetadataTopic+"-0")); err == nil && !o.Controller {
		return nil
	}
	return fmt.Errorf("%s belongs to a Kafka broker that keeps its metadata in ZooKeeper, and nothing was changed. "+
		"Start this node on an empty directory and copy the topics with `millrace link`, "+
		"or first migrate that cluster to KRaft with Apache Kafka 3.9", dir)
}
