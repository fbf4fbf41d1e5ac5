package diskset

import (
	"testing"

	"weedd/cluster"
	"weedd/daemon/config"
)

func TestANodeWarnsOfOpenPortsOnlyIfThoseOfItsHostAre(t *testing.T) {
	t.Parallel()
	for bound, want := range map[string]bool{"": true, "127.0.0.1": false} {
		host := config.Default()
		host.Address, host.Roles, host.S3.HTTP.Port = "192.0.2.1", cluster.RoleMaster|cluster.RoleVolume, config.DefaultS3Port
		host.Master.HTTP.Host, host.Volume.HTTP.Host = bound, bound
		if note := new(Roster).NodeConfig(host, Member{Master: true}).OpenPortsNote(); (note != "") != want {
			t.Errorf("bound to %q: %q", bound, note)
		}
	}
}

func TestAStoreKeepsTheDefaultForPagesThatItHasBegunWith(t *testing.T) {
	for _, begunWith := range []bool{false, true} {
		host := config.Default()
		host.S3.MinIOCORS = !begunWith
		if got := (&Roster{MinIOCORS: begunWith}).NodeConfig(host, Member{}).S3.MinIOCORS; got != begunWith {
			t.Errorf("got %t, want %t", got, begunWith)
		}
	}
}
