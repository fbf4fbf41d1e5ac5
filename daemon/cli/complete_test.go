package cli

import (
	"net"
	"strings"
	"testing"
	"time"

	"weedd/daemon/cli/clitest"
	"weedd/daemon/client/clienttest"
)

func TestCompletionKnowsTheCluster(t *testing.T) {
	t.Parallel()
	fake := clienttest.Start(t, 1, 1, nil)
	fake.SetView(clitest.SampleView(fake.Addrs()[0]))
	silent, err := net.Listen("tcp", "127.0.0.1:0") // accepts connections but sends nothing
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	const noFiles, files = ":4", ":0"
	usual := completionTimeout
	completionTimeout = time.Minute // the machine may be busy
	for line, want := range map[string][]string{
		"drain ":                {"host-a:8080\tnode n1, up", "n2\thost-b:8080, down", noFiles},
		"drain n1 ":             {"/d", noFiles},
		"drain n1 /d ":          {noFiles},
		"master remove ":        {fake.Addrs()[0] + "\tnode n1, up", noFiles},
		"explain ":              {"7\tpics, 001", noFiles},
		"forget 7 ":             {noFiles},
		"promote 7 ":            {"n1\t", noFiles},
		"put --collection ":     {"pics", noFiles},
		"upload --replication ": {"001\ttwo copies", "100\t", noFiles},
		"put ":                  {files},
		"get ":                  {noFiles},
		"get 3,01637037d6 ":     {files},
		"rm 3,01 ":              {noFiles},
	} {
		words := strings.Split(line, " ") // the last one is being typed
		args := append([]string{"__complete", words[0], "--master=" + silent.Addr().String() + "," + fake.Addrs()[0]}, words[1:]...)
		_, out, _ := weedd(args...)
		for _, part := range want {
			if !strings.Contains(out, part) {
				t.Errorf("%q is completed by %q, without %q", line, out, part)
			}
		}
		if want[0] == noFiles && out != noFiles+"\n" {
			t.Errorf("%q is completed by %q, want nothing", line, out)
		}
	}
	completionTimeout = usual
	began := time.Now()
	if _, out, _ := weedd("__complete", "drain", "-m", silent.Addr().String(), ""); out != noFiles+"\n" || time.Since(began) > 10*time.Second { // the client's own timeout is longer
		t.Errorf("without an answer it is %q after %s", out, time.Since(began))
	}
}
