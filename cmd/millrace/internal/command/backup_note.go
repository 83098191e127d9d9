package command

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"
)

// BackupFile has the BackupNote of a data directory.
const BackupFile = "backup.location"

// BackupNote says where `up --backup` copies a cluster to.
type BackupNote struct {
	Location  string `json:"location"`
	ClusterID string `json:"clusterId"`
}

// Encode returns the content of BackupFile.
func (n BackupNote) Encode() string {
	text, _ := json.Marshal(n) // strings cannot fail
	return string(text) + "\n"
}

// ReadBackupNote returns the note of a data directory, or an empty one.
func ReadBackupNote(dir string) (n BackupNote, _ error) {
	file := filepath.Join(dir, BackupFile)
	if _, err := os.Stat(file); err != nil { // the node explains a directory that it cannot use
		return n, nil
	}
	text, err := os.ReadFile(file)
	if err == nil && (json.Unmarshal(text, &n) != nil || n.Location == "") {
		return BackupNote{}, fmt.Errorf("%s is damaged", file)
	}
	return n, err
}

// RemoveBackupNote removes the note of a data directory, if it has one.
func RemoveBackupNote(dir string) error {
	if err := os.Remove(filepath.Join(dir, BackupFile)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// IsDefaultDataDir reports whether other commands find the files of `up` in a directory.
func IsDefaultDataDir(dir string) bool { return slices.Contains(defaultDataDirs(), dir) }

// DefaultToBackupOfUp lets the commands that restore find the backup of `up`, if the user names no other.
func DefaultToBackupOfUp(root *cobra.Command) {
	for _, path := range [][]string{{"topic", "undelete"}, {"backup", "restore"}} {
		if cmd, rest, err := root.Find(path); err == nil && len(rest) == 0 {
			cmd.PreRunE = findBackupOfUp
		}
	}
}

// findBackupOfUp sets --from if a default data directory has a note about the very cluster that the command reaches.
func findBackupOfUp(cmd *cobra.Command, _ []string) error {
	c := Connection{PropertyFlags: *propertyFlagsOf(cmd), bootstrap: FlagText(cmd, "bootstrap-server")}
	read, err := c.Read()
	if err != nil || cmd.Flags().Changed("from") || os.Getenv("MILLRACE_BACKUP") != "" || read.Properties[BackupKey] != "" {
		return err
	}
	locations := map[string]string{}
	for _, dir := range defaultDataDirs() {
		if n, _ := ReadBackupNote(dir); n.Location != "" { // without a note, the command asks for a location
			locations[n.ClusterID] = n.Location
		}
	}
	if len(locations) == 0 {
		return nil
	}
	cl, err := c.Open(cmd, nil)
	if err != nil {
		return err
	}
	defer cl.Close()
	m, err := cl.Admin.BrokerMetadata(cmd.Context())
	if err != nil || locations[m.Cluster] == "" {
		return err
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "millrace: using the backup of `millrace up`, %s\n", locations[m.Cluster])
	return cmd.Flags().Set("from", locations[m.Cluster])
}
