//go:build e2e

package helm

import (
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"filippo.io/age"
)

const (
	backupTarget = "http://vault-weedd-0.vault-weedd-nodes:9000/backups"
	backupValues = "backup.secretName=backup,backup.target=" + backupTarget
)

// backupJobs runs the pods of both CronJobs. Their bucket is in a second release.
func backupJobs(t *testing.T, s store) {
	identity, err := age.GenerateHybridIdentity()
	must(t, err)
	s.control.addSecret(t, "backup", map[string]string{
		"age-key":     identity.String(),
		"credentials": fmt.Sprintf("[default]\naws_access_key_id = %s\naws_secret_access_key = %s\n", key.AccessKey, key.Secret),
	})
	vault := store{kubelet: s.kubelet, name: "vault-weedd"}
	s.control.helm(t, "install", vault.name, chart, "--set", "replicas=1,secretName=keys,buckets={backups}", "--wait", "--timeout", patience.String())
	vault.awaitServing(t, 0)

	if out := s.runJob(t, "backup", 201); !strings.Contains(out, "removed 0 backups of 1") {
		t.Errorf("the job has not pruned:\n%s", out)
	}
	if backup := s.view(t).Backup; backup.Place != backupTarget || backup.OverdueAfter == 0 {
		t.Errorf("the status has %+v", backup)
	}
	_, err = s.photos.do(http.MethodDelete, 1, nil)
	must(t, err)
	s.runJob(t, "restore", 202)
	s.photos.readAll(t)
	vault.takeAway(t, 0)
}

// runJob runs the pod of a CronJob to its end, with that last byte of its address.
func (s store) runJob(t *testing.T, command string, host int) string {
	t.Helper()
	var cronJob struct {
		Spec struct {
			JobTemplate struct{ Spec struct{ Template pod } }
		}
	}
	must(t, s.control.get("/apis/batch/v1/namespaces/default/cronjobs/"+s.name+"-"+command, &cronJob))
	c := container{pod: cronJob.Spec.JobTemplate.Spec.Template, control: s.control, host: host}
	c.Metadata.UID = command
	must(t, c.create(s.hosts))
	defer func() { must(t, c.remove()) }()
	line := c.command(c.Spec.Containers[0].Args...)
	out, err := exec.Command(line[0], line[1:]...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", command, err, out)
	}
	return string(out)
}
