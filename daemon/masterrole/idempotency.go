package masterrole

import (
	"bytes"
	"context"
	"crypto/sha256"

	"weedd/cluster"
	"weedd/cluster/masterhttp"
)

// Claim implements masterhttp.Keys.
func (m *Role) Claim(ctx context.Context, key, print string) (answer []byte, end func(answer []byte), err error) {
	nodes, _ := m.mesh.Watch()
	at := keeperOf(key, nodes)
	if at.ID == "" || at.ID == m.self {
		return nil, nil, nil
	}
	c, end, err := m.client.Claim(ctx, at, key, print)
	if c.Reused {
		err = masterhttp.ErrKeyReused
	}
	return c.Answer, end, err
}

// keeperOf chooses the master that remembers an idempotency key. All masters that see
// the same masters alive choose the same one. When a master comes or goes, only its own
// keys move.
func keeperOf(key string, nodes []cluster.Node) (keeper cluster.Node) {
	var best [sha256.Size]byte
	for _, n := range nodes {
		if n.Roles&cluster.RoleMaster == 0 || !n.Alive {
			continue
		}
		if rank := sha256.Sum256([]byte(string(n.ID) + "\n" + key)); keeper.ID == "" || bytes.Compare(rank[:], best[:]) > 0 {
			keeper, best = n, rank
		}
	}
	return keeper
}
