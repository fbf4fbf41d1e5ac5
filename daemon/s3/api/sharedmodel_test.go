package api

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/metadata"
)

// rightsModel knows who may do what from plain lists of words. It uses nothing of the product.
type rightsModel struct {
	policies map[string][]string // statements such as "Allow Get bucket/a/", by name
	attached map[string][]string // by the name of a user or a group
	inline   map[string][]string // statements, likewise
	members  map[string][]string // by group; a group exists if it is here
	signers  []modelSigner
}

type modelSigner struct {
	client
	user      string
	end       time.Time
	narrowing []string
}

func decides(statements []string, effect, user, verb, path string) bool {
	return slices.ContainsFunc(statements, func(s string) bool {
		words := strings.Fields(strings.ReplaceAll(s, "${aws:username}", user))
		return words[0] == effect && (words[1] == "*" || words[1] == verb) && strings.HasPrefix(path, words[2])
	})
}

func (m *rightsModel) allows(s modelSigner, verb, path string) bool {
	holders := []string{s.user}
	for group, members := range m.members {
		if slices.Contains(members, s.user) {
			holders = append(holders, group)
		}
	}
	var all []string
	for _, holder := range holders {
		all = append(all, m.inline[holder]...)
		for _, name := range m.attached[holder] {
			all = append(all, m.policies[name]...)
		}
	}
	passes := func(statements []string) bool {
		return decides(statements, "Allow", s.user, verb, path) && !decides(statements, "Deny", s.user, verb, path)
	}
	return passes(all) && (s.narrowing == nil || passes(s.narrowing)) && (s.end.IsZero() || time.Now().Before(s.end))
}

func (m *rightsModel) isInUse(policy string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(m.attached)), func(names []string) bool { return slices.Contains(names, policy) })
}

func modelDocument(statements []string) string {
	var written []string
	for _, s := range statements {
		words := strings.Fields(s)
		written = append(written, fmt.Sprintf(`{"Effect": %q, "Action": ["s3:%sObject", "kms:Decrypt"], "Resource": "arn:aws:s3:::%s*"}`, words[0], words[1], words[2]))
	}
	return `{"Version": "2012-10-17", "Statement": [` + strings.Join(written, ", ") + `]}`
}

func without(names []string, name string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(other string) bool { return other == name })
}

// sharedStory makes random changes through IAM, and the same in its model.
type sharedStory struct {
	*lab
	rightsModel
	root   client
	random *rand.Rand
}

func (s *sharedStory) pick(words string) string {
	all := strings.Fields(words)
	return all[s.random.IntN(len(all))]
}

func (s *sharedStory) statements() (list []string) {
	for range 1 + s.random.IntN(3) {
		list = append(list, s.pick("Allow Allow Allow Deny")+" "+s.pick("* Get Put Delete")+" bucket/"+s.pick("ann/ bob/ ${aws:username}/ ann/k"))
	}
	return list
}

// call reports whether the model expects success, and fails unless IAM agrees.
func (s *sharedStory) call(succeeds bool, action string, parameters ...string) bool {
	if r := s.root.iam(action, parameters...); (r.Code == http.StatusOK) != succeeds {
		s.t.Fatalf("%s %q: %d %s", action, parameters, r.Code, r.Body)
	}
	return succeeds
}

func (s *sharedStory) step() {
	user, group, name, statements := s.pick("bob eve"), s.pick("g h"), s.pick("p q r"), s.statements()
	_, hasGroup := s.members[group]
	hasPolicy := s.policies[name] != nil
	kind, holder, hasHolder := "User", user, true
	if s.random.IntN(2) == 0 {
		kind, holder, hasHolder = "Group", group, hasGroup
	}
	arn, document, ofHolder := "PolicyArn=arn:aws:iam::000000000000:policy/"+name, "PolicyDocument="+modelDocument(statements), kind+"Name="+holder
	switch action := s.pick("put put put delete attach attach attach detach inline group ungroup join join leave key wait"); {
	case action == "put" && hasPolicy && s.call(true, "CreatePolicyVersion", arn, document, "SetAsDefault=true"),
		action == "put" && s.call(true, "CreatePolicy", "PolicyName="+name, document):
		s.policies[name] = statements
	case action == "delete" && s.call(hasPolicy && !s.isInUse(name), "DeletePolicy", arn):
		delete(s.policies, name)
	case action == "attach" && s.call(hasPolicy && hasHolder, "Attach"+kind+"Policy", ofHolder, arn):
		s.attached[holder] = append(s.attached[holder], name)
	case action == "detach" && s.call(slices.Contains(s.attached[holder], name), "Detach"+kind+"Policy", ofHolder, arn):
		s.attached[holder] = without(s.attached[holder], name)
	case action == "inline" && s.call(hasHolder, "Put"+kind+"Policy", ofHolder, "PolicyName=own", document):
		s.inline[holder] = statements
	case action == "group" && s.call(!hasGroup, "CreateGroup", "GroupName="+group):
		s.members[group] = nil
	case action == "ungroup" && s.call(hasGroup && len(s.members[group])+len(s.attached[group])+len(s.inline[group]) == 0, "DeleteGroup", "GroupName="+group):
		delete(s.members, group)
	case action == "join" && s.call(hasGroup, "AddUserToGroup", "GroupName="+group, "UserName="+user):
		s.members[group] = append(s.members[group], user)
	case action == "leave" && s.call(hasGroup, "RemoveUserFromGroup", "GroupName="+group, "UserName="+user):
		s.members[group] = without(s.members[group], user)
	case action == "key":
		s.addSigner(user, statements)
	case action == "wait":
		time.Sleep(time.Hour) // in fake time
	}
}

func (s *sharedStory) addSigner(user string, statements []string) {
	a, signer := metadata.NewAccessKey(), modelSigner{user: user}
	if s.random.IntN(2) == 0 {
		signer.end = time.Now().Add(time.Duration(1+s.random.IntN(3)) * time.Hour)
	}
	if s.random.IntN(2) == 0 {
		signer.narrowing, a.Terms.Policy = statements, modelDocument(statements)
	}
	a.Terms.Expires, signer.client = signer.end, client{s.lab, signature.Signer{AccessKey: a.ID, Secret: a.Secret}}
	s.command(metadata.Command{AddAccessKey: &metadata.AddAccessKey{Key: user, AccessKey: a}})
	s.signers = append(s.signers, signer)
}

// Rules N14, N26 and N27.
func TestRandomPoliciesGroupsAndEndsAgreeWithAModel(t *testing.T) {
	t.Parallel()
	seeds, verdicts := uint64(30), map[bool]int{}
	if testing.Short() {
		seeds = 5
	}
	for seed := range seeds {
		synctest.Test(t, func(t *testing.T) {
			s := &sharedStory{lab: newLab(t), random: rand.New(rand.NewPCG(seed, 87))}
			s.policies, s.attached, s.inline, s.members = map[string][]string{}, map[string][]string{}, map[string][]string{}, map[string][]string{}
			eve, _ := s.metadata.AddKey("eve")
			s.root, s.signers = s.adminKey(), []modelSigner{{client: s.bob, user: "bob"}, {client: s.clientOf(eve), user: "eve"}}
			for step := range 80 {
				s.step()
				for range 8 {
					signer, verb, path := s.signers[s.random.IntN(len(s.signers))], s.pick("Get Put Delete"), "bucket/"+s.pick("ann/k ann/x bob/k eve/k")
					want := s.allows(signer, verb, path)
					if r := signer.send(strings.ToUpper(verb)+" /"+path, ""); (r.Code != http.StatusForbidden) != want {
						t.Fatalf("seed %d, step %d: %s %s as %s gets %d %s\nnarrowed by %q, until %v, in %v %v %v %v",
							seed, step, verb, path, signer.user, r.Code, r.Body, signer.narrowing, signer.end, s.policies, s.attached, s.inline, s.members)
					}
					verdicts[want]++
				}
			}
			if err := metadata.Verify(s.metadata.Snapshot()); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
		})
	}
	if min(verdicts[true], verdicts[false]) < 100 {
		t.Errorf("the stories are one-sided: %v", verdicts)
	}
}
