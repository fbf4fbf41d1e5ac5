package daemontest_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
	"weedd/volume"
	"weedd/volume/volumepb"
)

func TestRefusedDeletesOfAFilerEndWithThePrintedLine(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 1)
		n := c.Add(1, func(_ int, cfg *config.Config) { cfg.Roles, cfg.Access.Loopback = cluster.RoleVolume, false })
		c.AwaitReady()
		deleteOne := func() error {
			_, err := volumepb.NewVolumeServerClient(n.VolumeGRPC()).BatchDelete(t.Context(), &volumepb.BatchDeleteRequest{})
			return err
		}
		var p cluster.ViewProblem
		awaitProblem := func(want bool) {
			c.Await(fmt.Sprint("refused deletes are a problem: ", want), func() error {
				v, err := c.View()
				i := slices.IndexFunc(v.Problems, func(p cluster.ViewProblem) bool { return p.Type == "deletes-refused" })
				if err != nil || want != (i >= 0) {
					return fmt.Errorf("%v, %v", v.Problems, err)
				}
				if want {
					p = v.Problems[i]
				}
				return nil
			})
		}
		c.Expect("gRPC call refused")
		if err := deleteOne(); status.Code(err) != codes.PermissionDenied {
			t.Fatalf("a delete of a host that is no admin: %v", err)
		}
		awaitProblem(true)
		_, host, _ := strings.Cut(p.First, `admin = ["`)
		host, _, _ = strings.Cut(host, `"]`)
		n.Stop()
		n.Config.Access.Admin = []string{host}
		n.Start()
		c.AwaitReady()
		if err := deleteOne(); err != nil {
			t.Errorf("after %q: %v", p.First, err)
		}
		awaitProblem(false)
	})
}

func TestARefusedEncodingThawsNoVolume(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 1)
		n := c.Nodes[0]
		fid, err := volume.ParseFileID(n.AwaitSubmit("", []byte("a text")))
		if err != nil {
			t.Fatal(err)
		}
		c.Operate(cluster.Operation{ReadOnly: &cluster.ReadOnly{Volumes: []volume.ID{fid.Volume}}})
		conn := n.VolumeGRPC()
		if err := conn.Invoke(t.Context(), "/volume_server_pb.VolumeServer/VolumeEcShardsUnmount", &emptypb.Empty{}, &emptypb.Empty{}); status.Code(err) != codes.Unimplemented {
			t.Fatalf("the first call of ec.encode: %v", err)
		}
		_, err = volumepb.NewVolumeServerClient(conn).VolumeMarkWritable(t.Context(), &volumepb.VolumeMarkWritableRequest{VolumeId: uint32(fid.Volume)})
		if status.Code(err) != codes.FailedPrecondition {
			t.Errorf("its rollback: %v", err)
		}
	})
}
