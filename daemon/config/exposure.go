package config

import (
	"cmp"
	"net/netip"

	"weedd/cluster"
)

// OpenPortsNote says that strangers can store files next to S3. It is "" if they cannot, or if
// the operator has set access.s3_only either way.
func (c Config) OpenPortsNote() string {
	if !c.HasS3() || c.Access.S3Only || c.Access.S3OnlySet || len(c.Access.Allow) > 0 {
		return ""
	}
	submits := c.Master.Files && c.isOpenToNetwork(cluster.RoleMaster, cmp.Or(c.Master.HTTP.Behind, c.MasterAddr()))
	writes := c.Access.WriteKey == "" && c.isOpenToNetwork(cluster.RoleVolume, cmp.Or(c.Volume.HTTP.Behind, c.VolumeAddr()))
	if !submits && !writes {
		return ""
	}
	return "the ports for files are open next to S3: any host can store files without a key, and take the memory and the disks that S3 needs; " +
		"to close them, add the line `s3_only = true` under [access] on every node; " +
		"to keep both, add `s3_only = false`, and list in access.allow all hosts that may store files or use S3"
}

// isOpenToNetwork reports whether other hosts can use the port of a role without a certificate.
func (c Config) isOpenToNetwork(role cluster.Role, addr string) bool {
	at, _ := netip.ParseAddrPort(addr) // fails for the port of all addresses
	authority, _ := c.TLS.Authority(role)
	return c.Has(role) && authority == "" && !at.Addr().IsLoopback()
}

// AdmitsAnyNode reports whether a store with S3 alone lets a stranger join as a node, who then reads every object.
func (c Config) AdmitsAnyNode() bool {
	makesKey := c.Alone || c.HasDisks() && !c.Insecure
	return c.Access.S3Only && c.ClusterKey == "" && !makesKey
}

// AccessNotes lists what is valid in [access], but probably not what the operator wants.
func (c Config) AccessNotes() (notes []string) {
	if note := c.OpenPortsNote(); note != "" {
		notes = append(notes, note)
	}
	if c.AdmitsAnyNode() {
		notes = append(notes, cluster.NoKeyRisk+"; "+cluster.NoKeyAdvice)
	}
	if c.Access.S3Only && len(c.Access.Admin) > 0 {
		notes = append(notes, "access.admin has no effect with access.s3_only: an admin needs the file admin.token; remove the list")
	}
	return notes
}
