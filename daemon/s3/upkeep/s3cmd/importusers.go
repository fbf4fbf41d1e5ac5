package s3cmd

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"weedd/daemon/cli/command"
	"weedd/daemon/s3/upkeep/s3import"
	"weedd/daemon/s3/upkeep/s3import/minioiam"
	"weedd/volume"
)

// userOptions are the flags of s3 import that concern users.
type userOptions struct {
	iam string
}

// userState is what a run knows of the source's users.
type userState struct {
	users *minioiam.Export // nil without --iam
}

// userReport is the part of the report that concerns users.
type userReport struct {
	Users *minioiam.Result `json:"users,omitempty"`
}

func (o *userOptions) addUserFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&o.iam, "iam", "", "zip `file` of \"mc admin cluster iam export\", whose users and service accounts become keys")
}

// userWords returns the flags that the next command must repeat.
func (o *userOptions) userWords() []string {
	if o.iam == "" {
		return nil
	}
	return []string{"--iam", o.iam}
}

// prepareUsers checks the flags, and reads their files. It sends no request.
func (r *importRun) prepareUsers() (err error) {
	if !r.cmd.Flags().Changed("iam") {
		return nil
	}
	if err := command.CheckPrivate(r.iam); err != nil {
		return fmt.Errorf("--iam: %w", err)
	}
	if r.users, err = minioiam.Read(r.iam); err != nil {
		return fmt.Errorf("--iam: %w", err)
	}
	return nil
}

func (r *importRun) bringsUsers() bool { return r.users != nil }

// addUsers brings the users, once in each run and before the buckets.
func (r *importRun) addUsers(ctx context.Context) error {
	if r.users == nil {
		return nil
	}
	return s3import.Repeat(ctx, func() error {
		result, err := r.users.Apply(ctx, r.Store, r.dryRun)
		r.report.Users = &result
		return err
	})
}

// checkUsers compares the users of both sides. It changes nothing.
func (r *importRun) checkUsers(context.Context) []s3import.Check {
	if !r.bringsUsers() {
		return nil
	}
	return []s3import.Check{{Name: "users", Outcome: s3import.NotRun, Detail: "the file of --iam is not compared with the source"}}
}

func (r *importRun) userNotes() []s3import.Note {
	if !r.IsMinIO() || r.bringsUsers() {
		return nil
	}
	return []s3import.Note{{Topic: "users", Text: "They come only with --iam FILE. This writes the file: mc admin cluster iam export ALIAS"}}
}

// userFailure returns an error if a user could not come.
func (r *importReport) userFailure() error {
	if r.Users == nil || r.Users.Problems() == 0 {
		return nil
	}
	return fmt.Errorf("%s could not come as at the source; the report says why", volume.Count(r.Users.Problems(), "user"))
}

func (r *importReport) addUserSections(b *strings.Builder) {
	if r.Users != nil {
		addSection(b, "Users", userLines(r.Users, r.DryRun))
	}
}

// userLines returns the keys by their outcome, and then all notes.
func userLines(users *minioiam.Result, dryRun bool) (lines []string) {
	keys, notes := map[string][]string{}, slices.Clone(users.Notes)
	for _, key := range users.Keys {
		if dryRun && key.Outcome == minioiam.Added {
			key.Outcome = "to add"
		}
		keys[key.Outcome] = append(keys[key.Outcome], key.Name)
		for _, note := range key.Notes {
			notes = append(notes, "key "+key.Name+": "+note)
		}
	}
	for _, outcome := range slices.Sorted(maps.Keys(keys)) {
		lines = append(lines, outcome+": "+strings.Join(keys[outcome], ", "))
	}
	return append(lines, notes...)
}
