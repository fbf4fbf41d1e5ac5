package backup

import (
	"strings"
	"testing"
)

func TestRootIsToldACommandThatNeedsNoSudo(t *testing.T) {
	t.Parallel()
	for uid, want := range map[uint32]string{0: "`runuser -u root --`", 1<<31 - 7: "chown -R weedd:weedd '/my backup'"} {
		if err := otherOwnerError("/my backup", uid); !strings.Contains(err.Error(), want) {
			t.Errorf("user %d: got %v, want %s", uid, err, want)
		}
	}
}
