package mysqlserver

import (
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

func TestAReplicaFollowsThroughACrash(t *testing.T) {
	for _, product := range Products {
		t.Run(string(product), func(t *testing.T) {
			if product != MariaDB {
				testrun.NeedsLong(t)
			}
			primary := Start(t, product)
			replica := primary.StartReplica()
			primary.Exec("CREATE DATABASE d; CREATE TABLE d.t (n int); INSERT INTO d.t VALUES (1)")
			primary.Kill()
			primary.Restart()
			primary.Exec("INSERT INTO d.t VALUES (2)")
			replica.CatchUp(primary)
			replica.Promote()
			replica.PurgeLog()
			primary.ShutDown()
			if sum := replica.Value("SELECT 0; DO 0; SELECT sum(n) FROM d.t; DO 0"); sum != "3" {
				t.Errorf("the sum of the replica's rows is %q, want 3", sum)
			}
		})
	}
}
