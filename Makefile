BIN := .venv/bin
SCRIPTS := scripts/setup scripts/go-at-least scripts/collector scripts/oauth2-proxy scripts/try-image scripts/create-env .ci/run k8s/helm/install-operators.sh k8s/seal.sh tests/installation/certificate_authority.sh
# Suites run in two processes, file by file. Selected tests run in one process, so that -s shows their output.
IN_PARALLEL := --numprocesses 2 --dist loadfile --no-loadscope-reorder
UNIT_AND_INTEGRATION := --ignore=tests/end_to_end --ignore=tests/installation
# Tests create thousands of databases. Syncing them to disk is slow, so /dev/shm is used if it has room.
IN_MEMORY = $(shell findmnt -nbo AVAIL,OPTIONS /dev/shm 2>/dev/null | awk '$$1 > 4e9 && !/noexec/ { print "TMPDIR=/dev/shm"; exit }')
LOCK := $(BIN)/uv pip compile --quiet --generate-hashes --no-header --python-version 3.11 --no-emit-index-url

# Tests start Python hundreds of times, which is slow without cached bytecode.
unexport PYTHONDONTWRITEBYTECODE

.DEFAULT_GOAL := help
.PHONY: help run env test test-slow test-end-to-end test-installation test-one-server check format docs translations screenshots bench drill drill-short cluster dist lock clean

help:
	@echo 'Usage: make TARGET [ARGS="..."]'
	@echo
	@sed -n 's/^\([a-z-]*\):.*## \(.*\)/  \1\t\2/p' Makefile | expand -t 21

run: ## Start the service on this machine: API at http://127.0.0.1:8080, analytics at http://127.0.0.1:8081
	@scripts/setup
	@exec $(BIN)/urlshortener run $(ARGS)

env: ## Create .env for Docker Compose: PUBLIC_URL, ports and random secrets; existing values are kept
	@scripts/create-env

test: ## Run the unit and integration tests, or selected tests: make test ARGS="-k redirect"
	@scripts/setup dev servers
	@$(IN_MEMORY) $(BIN)/pytest $(or $(ARGS),$(IN_PARALLEL) $(UNIT_AND_INTEGRATION) -m "not slow")

test-slow: ## Run the slow integration tests: failovers, random sequences, query plans
	@scripts/setup dev servers
	@$(IN_MEMORY) $(BIN)/pytest $(IN_PARALLEL) $(UNIT_AND_INTEGRATION) -m slow

test-end-to-end: ## Test the running services: pages in a browser, signals, outages, backups, traces
	@scripts/setup dev servers
	@$(IN_MEMORY) $(BIN)/pytest $(IN_PARALLEL) tests/end_to_end

test-installation: ## Install the wheel on each Python
	@scripts/setup dev
	@$(BIN)/pytest tests/installation/test_wheel.py

test-one-server: ## Boot a fresh Debian in a container, and follow docs/one-server.md; needs root
	@scripts/setup dev container
	@$(BIN)/pytest --capture=no tests/installation/test_one_server.py

check: ## Check formatting, style and types
	@scripts/setup dev checks
	$(BIN)/ruff format --check .
	$(BIN)/ruff check .
	$(BIN)/mypy
	@if command -v shellcheck >/dev/null; then shellcheck $(SCRIPTS); fi
	@$(BIN)/python scripts/reviewed_versions.py

format: ## Format the code and fix what can be fixed automatically
	@scripts/setup dev
	$(BIN)/ruff check --fix-only .
	$(BIN)/ruff format .

docs: ## Regenerate the documentation, dashboard and alert rules that are generated from code
	@scripts/setup dev
	$(BIN)/python scripts/configuration_page.py
	$(BIN)/python scripts/metrics_page.py
	$(BIN)/python scripts/objectives.py
	$(BIN)/python scripts/dashboard.py
	$(BIN)/python scripts/cluster_diagram.py

translations: ## Add new texts of the pages to the catalogues of all languages
	@scripts/setup dev
	$(BIN)/python scripts/translations.py

screenshots: ## Take screenshots of all pages with example data; ARGS=--serve lets you try the pages instead
	@scripts/setup dev servers fonts
	@$(BIN)/python -m scripts.screenshots $(ARGS)

bench: ## Run all benchmarks, or one: make bench ARGS=redirects
	@scripts/setup dev servers
	@$(BIN)/python -m bench $(ARGS)

drill: ## Fault injection: kill and freeze every server under load, for hours, and check that no click is lost
	@scripts/setup dev servers
	@$(BIN)/python -m drill full $(ARGS)

drill-short: ## Fault injection with every fault once, in about 30 minutes
	@scripts/setup dev servers
	@$(BIN)/python -m drill short --restart --rate 200 $(ARGS)

cluster: ## Run a cluster of three nodes on this machine until Ctrl-C
	@scripts/setup dev servers
	@$(BIN)/python -m drill cluster $(ARGS)

dist: ## Build a wheel and a source distribution in dist/
	@scripts/setup
	@$(BIN)/python -m hatchling build --clean

lock: ## Update the lock files from pyproject.toml; ARGS=--upgrade selects the newest versions
	@scripts/setup dev
	$(LOCK) $(ARGS) pyproject.toml --group build --output-file requirements.lock
	$(LOCK) $(ARGS) pyproject.toml -c requirements.lock --group dev --output-file requirements-dev.lock

clean: ## Delete the virtual environment, caches and build output, but not your data
	rm -rf .venv .mypy_cache .ruff_cache .pytest_cache .hypothesis .schemathesis build dist
	find src tests -name __pycache__ -type d -prune -exec rm -rf {} +
