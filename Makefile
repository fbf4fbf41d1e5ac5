# weedd. `make` lists the targets.

GO          ?= go
VERSION     ?= $(shell packaging/version)
CONFIG      ?= configs/one-node.toml
FUZZTIME    ?= 30s
FUZZERS     ?= 2
E2ETIME     ?= 40m
FAULTTIME   ?= 30s
SOAKTIME    ?= 10m
ARCHES      ?= amd64 arm64
FORMATS     ?= deb rpm
BUILDER     ?= docker
GOARCH      ?= $(shell $(GO) env GOARCH)
STATICCHECK  = honnef.co/go/tools/cmd/staticcheck@v0.8.2
NFPM         = github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.48.0
COMPILE      = $(GO) build -ldflags '-s -w -X main.version=$(VERSION)'

# All targets, and the tests that build the program, share one compilation of the dependencies.
# The race detector needs a second one. Only "make check" vets. Linking without symbols is a quarter faster.
export CGO_ENABLED := 0
export GOFLAGS     := $(shell $(GO) env GOFLAGS) -trimpath -vet=off -ldflags=-s

# Writes what the playbooks give to the hosts of the inventory into a directory, to be named.
HOST_CONFIGS = ansible-playbook -i ansible/inventory/hosts.yml ansible/configs.yml -e weedd_configs

PROTOS = cluster/masterpb/master.proto volume/volumepb/volume.proto

# By default the detector sleeps for a second at the end of each package, and clears its memory
# by mapping it anew, which costs more in page faults than it saves.
RACE_OPTIONS = atexit_sleep_ms=0 clear_shadow_mmap_threshold=1073741824

# One package more than processors is tested at a time, because some tests wait.
TESTERS = $(shell expr $$(nproc 2>/dev/null || sysctl -n hw.ncpu) + 1)

# $(call packages_with,REGEXP) lists the packages in whose Go files it occurs, if they have tests without the tag e2e.
packages_with = $(shell grep -rlE --include='*.go' '$(1)' ./cluster ./daemon ./volume | xargs dirname | sort -u | \
	xargs $(GO) list -e -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}')

# The package named first begins first: it takes the longest.
CLUSTERS = ./daemon/tests/daemontest/

# By default the detector runs the short tests of the packages that start goroutines.
RACE_PACKAGES = $(call packages_with,^\s*go |\.Go\W)
RACE_FLAGS    = -short

.DEFAULT_GOAL := help
.PHONY: $(shell sed -n 's/^\([a-z0-9-]*\):.*/\1/p' Makefile)

help: ## list the targets
	@sed -n 's/^\([a-z0-9-]*\):.*## \(.*\)/  make \1\t\2/p' $(MAKEFILE_LIST) | expand -t 24

run: build ## build and start one node on loopback, data in ./data
	./weedd run --hints --config $(CONFIG)

build: ## build ./weedd, one static binary
	$(COMPILE) -o weedd ./daemon/weedd

# With its usual setting the garbage collector would take a quarter of the time of many tests, and of the linker.
test test-long race: export GOGC = 400
test: ## every package's own tests, and a cluster test for each promise of PROMISES.md
	$(GO) test -short -p $(TESTERS) -timeout 10m $(CLUSTERS) ./...

test-long: ## the tests that make test shortens or leaves out: the other clusters, and the long seeded runs; LARGE_STORES=1 adds those with eight disks
	$(GO) test -p $(TESTERS) -timeout 30m $(CLUSTERS) $(call packages_with,testing\.Short|pgregory.net/rapid)

# The detector gets one processor for each package: in Go 1.26 it crashes if two of them fire timers of one synctest bubble at once.
race: ## make test for the concurrent packages, with the race detector; needs a C compiler
	OVERLAPPING_TESTS=1 CGO_ENABLED=1 GORACE='$(RACE_OPTIONS)' $(GO) test -race $(RACE_FLAGS) -p $(TESTERS) -cpu 1 -timeout 2h $(CLUSTERS) $(RACE_PACKAGES)

check: build ## gofmt, vet, staticcheck, build, the released Go API, generated files up to date
	@files="$$(gofmt -l .)"; if [ -n "$$files" ]; then echo "not formatted (gofmt -w):" >&2; echo "$$files" >&2; exit 1; fi
	$(GO) vet -tags e2e ./...
	GOGC=300 $(GO) run $(STATICCHECK) -tags e2e ./...
	$(GO) test -tags e2e -count 1 -v ./daemon/tests/goapi
	@$(GO) list -f '{{.ImportPath}}{{range .GoFiles}} {{$$.Dir}}/{{.}}{{end}}' ./... | while read -r package files; do \
		lines=$$(cat /dev/null $$files | wc -l); [ $$lines -le 9000 ] || echo "note: $$package has $$lines lines; has it a second job?"; \
		cat /dev/null $$files | sed -nE 's/^func \((\w+ )?\*?(\w+).*/\2/p' | sort | uniq -c | while read -r methods type; do \
			[ $$methods -le 110 ] || echo "note: $$package.$$type has $$methods methods; has it a second job?"; done; done
	@./weedd config default | cmp - configs/default.toml || { echo 'configs/default.toml is out of date: make generate' >&2; exit 1; }
	@dir=$$(mktemp -d) && trap 'rm -rf $$dir' EXIT && $(GO) run ./volume/volumepb/generate $$dir $(PROTOS) && for file in $$(cd $$dir && find * -type f); do \
		cmp $$dir/$$file $$file || { echo 'the code of .proto files is out of date: make generate' >&2; exit 1; }; done

# Unoptimized code compiles sooner, and is never run.
portable: ## vet the program and its tests for macOS, FreeBSD and 32-bit ARM
	@set -e; for system in darwin/arm64 freebsd/amd64 linux/arm; do echo "go vet for $$system"; \
		GOOS=$${system%/*} GOARCH=$${system#*/} $(GO) vet -gcflags='all=-N -l -dwarf=false' ./...; done

ci: ## all that must pass before a change goes in; installs what it needs, and checks most as root
	.ci/run

nightly: ## all other tests, which a release needs too; takes hours and needs root; PARTS='fuzz soak' selects some
	.ci/nightly $(PARTS)

lint: ## the linters and type checkers of all languages but Go; needs shellcheck, yamllint, actionlint, ruff, mypy, eslint and tsc
	.ci/lint

site: ## render the manual in dist/site, and fail on a dead link; installs MkDocs with micromamba or conda
	packaging/site/build.py

generate: build ## write the generated files anew (in configs/, the code of .proto files, and the tables of metrics)
	./weedd config default > configs/default.toml
	$(GO) run ./volume/volumepb/generate . $(PROTOS)
	$(GO) test -count 1 -run TestThePageOfMetricsIsRight $(CLUSTERS) -update
	@if command -v ansible-playbook >/dev/null; then $(HOST_CONFIGS)=$(CURDIR)/configs; \
		else echo 'ansible-playbook is not installed: configs/host-*.toml are left as they are' >&2; fi

# All times in the packages are that of the last commit, so that they come out the same again.
packages: export SOURCE_DATE_EPOCH := $(shell packaging/version time)
packages: ## build packages in dist/ for ARCHES (amd64 arm64), in FORMATS (deb rpm); those that were there move to dist/earlier
	mkdir -p dist/earlier
	find dist -maxdepth 1 '(' -name '*.deb' -o -name '*.rpm' ')' -exec mv {} dist/earlier ';'
	find dist -mindepth 1 -maxdepth 1 ! -name earlier -exec rm -rf {} +
	mkdir dist/build
	$(GO) run -tags docs ./daemon/weedd dist/build
	packaging/licences > dist/build/licences
	packaging/changelog '$(VERSION)' > dist/build/changelog
	gzip -9n dist/build/licences dist/build/changelog dist/build/man/*
	@set -e; for arch in $(ARCHES); do \
		GOOS=linux GOARCH=$$arch $(COMPILE) -o dist/build/weedd-$$arch ./daemon/weedd; \
		for format in $(FORMATS); do \
			ARCH=$$arch VERSION='$(VERSION)' $(GO) run $(NFPM) package --config packaging/nfpm.yaml --packager $$format --target dist/; \
		done; \
	done

image: ## build the container image weedd for GOARCH with BUILDER (docker); podman and buildah do, too
	rm -rf dist/image
	mkdir -p dist/image/data dist/image/root/tmp dist/image/root/etc/ssl/certs dist/image/root/usr/share/doc/weedd
	GOOS= GOARCH= $(GO) run ./daemon/network/cabundle >dist/image/root/etc/ssl/certs/ca-certificates.crt
	GOOS=linux GOARCH=$(GOARCH) $(COMPILE) -o dist/build/weedd-$(GOARCH) ./daemon/weedd
	cp dist/build/weedd-$(GOARCH) dist/image/root/weedd
	cp LICENSE dist/image/root/usr/share/doc/weedd/
	packaging/licences >dist/image/root/usr/share/doc/weedd/licences
	chmod -R u=rwX,go=rX dist/image/root && chmod 1777 dist/image/root/tmp
	BUILDAH_FORMAT=docker $(BUILDER) build --platform linux/$(GOARCH) --build-arg VERSION='$(VERSION)' \
		--tag weedd --tag 'weedd:$(subst ~,-,$(VERSION))' --file packaging/Containerfile dist/image

# Only the shell reads TAG. If make expanded it, the name of a tag could run commands.
release: ## build all files of a release in dist/; with TAG=v1.2.3, only if the tree is that release; needs buildah and helm
	[ -z "$$TAG" ] || packaging/release check
	$(MAKE) packages VERSION="$$(packaging/version)"
	packaging/release build

publish: ## push the image that make release has built, and give its files to the forge; needs gh, TAG and the forge's variables
	packaging/release publish

check-packages: packages ## check units, packages and what they do to a host; needs systemd, lintian, rpm
	NFPM=$(NFPM) packaging/check

# What runs in parallel measures nothing. But with more tests at once, two processors may leave a process waiting for so
# long that its disk counts as hanging.
e2e: ## test the built program: three processes, kill -9, all of Go's source as input; E2E_FLAGS=-short tries only the last release, and skips the build for other systems
	$(GO) test -tags e2e ./daemon/tests/bench/ ./volume/base/vfs/harddisk/
	$(GO) test -tags e2e -count 1 ./daemon/tests/scale/
	$(GO) test -tags e2e -timeout $(E2ETIME) $(E2E_FLAGS) -count 1 -parallel 6 -run TestE2E ./daemon/tests/e2e/
	$(GO) test -tags e2e -timeout 10m -count 1 -run TestE2E ./daemon/tests/interop/
	$(GO) test -tags e2e -count 1 -run TestE2E ./daemon/tests/daemontest/
	$(GO) test -tags e2e -count 1 -run TestClients ./daemon/tests/apidocs/

e2e-helm: ## the Helm chart on a real control plane of Kubernetes, its pods in namespaces; needs root
	$(GO) test -tags e2e -v -timeout 20m -count 1 ./daemon/tests/helm/

buckets: ## backups and mirrors in the buckets of weedd, E2E_MINIO and E2E_GARAGE: faults, outages, requests and speed
	$(GO) test -tags e2e -v -timeout 1h -count 1 -parallel 4 -run TestBucket ./daemon/tests/e2e/

provider: ## Terraform's provider for AWS manages buckets and keys; E2E_AWS_PROVIDER is its directory
	$(GO) test -tags e2e -v -timeout 30m -count 1 -run TestE2EProvider ./daemon/tests/e2e/

backup-programs: ## follow BACKUP-PROGRAMS.md with restic, rclone, pgBackRest and barman-cloud; the last two need root, and their packages and PostgreSQL's unpacked in E2E_POSTGRES
	$(GO) test -tags e2e -v -timeout 20m -count 1 -run TestBackupPrograms ./daemon/tests/e2e/

alerts: ## messages to a real mail relay (python3-aiosmtpd) and to ntfy (E2E_NTFY), in real time: 35 idle minutes
	$(GO) test -tags e2e -v -timeout 50m -count 1 -parallel 5 -run TestAlerts ./daemon/tests/e2e/

# The servers get a network of their own, so that they reach nobody.
SOURCES = .

moving: ## follow MOVING.md from weedd, E2E_MINIO, E2E_GARAGE and WEED, under a writer and kill -9, and import random fillings of E2E_MINIO and E2E_OLD_MINIO; SOURCES=MinIO selects one
	$(GO) test -tags e2e -v -timeout 1h -count 1 -run 'TestMoving/($(SOURCES))' \
		-exec "unshare --net $(if $(filter 0,$(shell id -u)),,--map-root-user) sh -c 'ip link set lo up && exec \"\$$@\"' sh" ./daemon/tests/e2e/

drill: ## whole daemons in fake time: seeded stories of clients, operators and faults; DRILL_FLAGS='-drill.seeds 20' runs fewer
	$(GO) test -tags e2e -count 1 -timeout 45m ./daemon/tests/drill $(DRILL_FLAGS)

year: ## restic backs up and prunes on a host with small disks in memory; E2E_WEEKS (52), E2E_DISKS (6), E2E_DISK_MIB (768)
	$(GO) test -tags e2e -v -timeout 0 -count 1 -run TestYear ./daemon/tests/e2e/
	$(GO) test -tags e2e -v -timeout 0 -count 1 -run TestYear ./daemon/tests/daemontest/

first-copy: ## fill new hosts with disks until they refuse; E2E_DISKS ('4 6'), E2E_DISK_MIB (8192), E2E_CLIENTS ('8 64'); needs root, and room for the disks
	$(GO) test -tags e2e -v -timeout 0 -count 1 -run TestFirstCopy ./daemon/tests/e2e/

# The targets with a real SeaweedFS were written for 4.44. With an older one some tests skip,
# and print NOT CHECKED with the reason.
override WEED := $(abspath $(WEED))
export WEED

weed:
	@[ -x '$(WEED)' ] || { echo 'this target needs WEED=/path/weed, a program of SeaweedFS 4' >&2; exit 1; }

seaweedfs: weed ## move in from a real SeaweedFS and back again, twice; WEED=/path/weed is its program
	$(GO) test -tags e2e -v -timeout 15m -count 1 -run TestSeaweedFS ./daemon/tests/interop/

e2e-seaweedfs: weed ## SeaweedFS's filer, S3 gateway, shell and tools on weedd; WEED=/path/weed is its program
	$(GO) test -tags e2e -v -timeout 30m -count 1 -run 'TestAbove|TestFailover|TestTakeover' ./daemon/tests/interop/

host-procedures: ## follow the procedures of ansible/README.md that e2e-hosts leaves out; needs root
	HOSTS_SLACK=3 ansible/lab/e2e TestProcedures TestDecommission

host-seaweedfs: weed ## migrate.yml and back, below SeaweedFS's running filer; needs root and WEED=/path/weed
	HOSTS_SLACK=3 ansible/lab/e2e TestFiler

check-ansible: ## lint and test the playbooks; configs/ is what the playbooks give to the hosts
	python3 -B -m unittest discover --start-directory ansible/tests & \
		(cd ansible && ansible-lint --offline -p); linted=$$?; wait $$! && exit $$linted
	cd ansible && ansible-playbook --syntax-check $$(ls *.yml | grep -vx galaxy.yml) >/dev/null
	@dir=$$(mktemp -d) && trap 'rm -rf $$dir' EXIT && $(HOST_CONFIGS)=$$dir >/dev/null && for file in $$dir/*; do \
		cmp $$file configs/$${file##*/} || { echo 'configs/ is out of date: make generate' >&2; exit 1; }; done && \
		$(HOST_CONFIGS)=$$dir -e '{"weedd_settings": {"access": {"allow": ["10.0.0.0/8"]}}}' >/dev/null && \
		grep -q '^allow = \["10.0.0.0/8"\]$$' $$dir/host-*.toml || { echo 'a section of weedd_settings is not in the file' >&2; exit 1; }

# host-faults repeats TestFaults with exact times, which need an idle machine.
e2e-hosts: ## try the playbooks on three systemd hosts made on this machine (ansible/lab); needs root
	HOSTS_SLACK=$${HOSTS_SLACK:-3} ansible/lab/e2e TestOperators TestFaults TestMigration TestWalkthrough

host-faults: ## what each fault of a host costs clients at the others, each for FAULTTIME (30s); needs root
	HOSTS_FAULT_TIME=$(FAULTTIME) ansible/lab/e2e 'TestFaults/(a_first|faults|one_host|all_hosts)'

host-address: ## what each fault of its holder, and each playbook, costs clients of a floating address; needs root
	LAB_DISK_SIZE=16G HOSTS_SLACK=$${HOSTS_SLACK:-1} ansible/lab/e2e TestAddress

host-disks: ## what each fault of a disk costs clients of a host with several, with the package, the image and Ansible; needs root
	HOSTS_SLACK=$${HOSTS_SLACK:-1} ansible/lab/e2e TestDisksPackage TestDisksImage TestDisksUnit TestDisksAnsible

faults: ## what each fault of a process costs clients at the others, each for FAULTTIME (30s)
	E2E_FAULT_TIME=$(FAULTTIME) $(GO) test -tags e2e -v -timeout 30m -count 1 -run TestE2E/no_fault ./daemon/tests/e2e/
	$(GO) test -tags e2e -v -timeout 30m -count 1 -run TestFaults ./daemon/tests/daemontest/

many-copies: ## what a volume server with 10,000 copies and 4,096 descriptors costs; MANY='-servers 2' replicates them
	$(GO) test -tags e2e -v -timeout 1h -run - -bench ManyCopies -benchtime 1x ./daemon/tests/bench $(MANY)

old-store: ## use three nodes on small disks for 30 minutes, with a backup, and 15 to 30 more at half load; needs root, and OLD='-dir PATH' keeps the logs
	$(GO) test -tags e2e -v -timeout 0 -run - -bench OldStore -benchtime 1x ./daemon/tests/bench $(OLD)

repair-load: ## what clients notice of copies that are made under load
	$(GO) test -tags e2e -v -timeout 10m -count 1 -run TestE2E/copies ./daemon/tests/e2e/

# The seeds begin where no run before began. The drill runs even if a simulation has failed.
soak: ## both simulations, the seeded test of raft and then the drill, with new seeds, each for SOAKTIME (10m)
	base=$$(date +%s)000; \
		$(GO) test -v -count 1 -timeout 0 -run TestSeeds ./daemon/tests/copysim ./daemon/tests/mastersim ./cluster/consensus -sim.for $(SOAKTIME) -sim.base $$base; simulated=$$?; \
		$(GO) test -tags e2e -v -count 1 -timeout 0 -run TestStories ./daemon/tests/drill -drill.for $(SOAKTIME) -drill.base $$base && exit $$simulated

bench: build ## measure file ids against a bare HTTP server, in turns; BENCH="-only GET", BENCH=-h tells more
	$(GO) run -tags e2e ./daemon/tests/bench -weedd ./weedd $(BENCH)

# The benchmark makes its networks inside a namespace of its own.
figures: build ## measure S3 on three hosts with TLS, beside E2E_MINIO and E2E_GARAGE; FIGURES='-rows PUT' selects some, FIGURES='-bench BenchmarkDisks' one host with disks, '-bench HardDisks' modelled hard disks, '-bench FirstCopy' filling them, '-bench Writes' write amplification, and '-bench Clients' backup programs
	$(GO) test -tags e2e -v -timeout 1h -run - -bench Figures -benchtime 1x \
		-exec 'unshare --net --mount $(if $(filter 0,$(shell id -u)),,--map-root-user)' ./daemon/tests/bench -weedd $(CURDIR)/weedd $(FIGURES)

scale: build ## measure three masters with 100 simulated hosts and 100,000 volumes; SCALE=-h tells more
	$(GO) run -tags e2e ./daemon/tests/scale -weedd ./weedd $(SCALE)

fuzz: ## fuzz every target for FUZZTIME (30s), FUZZERS (2) at once
	GO='$(GO)' .ci/fuzz $(FUZZTIME) $(FUZZERS)

protections: ## take protections out of the code in turn, and see their tests fail; ONLY=R14 selects some
	$(GO) test -v -count 1 -timeout 0 -run TestProtectionsAreMissed ./daemon/tests/repo -protections '$(or $(ONLY),.)'

clean: ## remove what was built; ./data is left alone
	rm -rf weedd dist
