package store_test

import (
	"testing"

	"github.com/millrace-io/millrace/internal/services/backup/store"
	"github.com/millrace-io/millrace/internal/services/backup/store/storetest"
)

// conformance/backupstore runs the same tests with buckets.
func TestADirectoryKeepsTheContract(t *testing.T) {
	s, err := store.Open("file://" + t.TempDir() + "/new/folder")
	if err != nil {
		t.Fatal(err)
	}
	storetest.Contract(t, s)
	storetest.OneWinner(t, s)
}
