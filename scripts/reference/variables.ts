/** The supported environment variables, for docs/configuration.md. A test checks that the list is complete. */
export const variables: Readonly<Record<string, string>> = {
  ISOCHRON_DIR: 'The cluster directory. Equivalent to `--dir`.',
  ISOCHRON_NATS: 'The URL of the NATS server. Equivalent to `--nats`.',
  NATS_URL:
    'Used if `ISOCHRON_NATS` is not set. It can contain credentials, as in `tls://user:password@nats.example.com`.',
  NATS_CREDS: 'A `.creds` file for [your own NATS servers](nats.md#credentials-and-tls). Equivalent to `--creds`.',
  NATS_NKEY: 'A file with an nkey seed. Used if `NATS_CREDS` is not set.',
  NATS_USER: 'The NATS user, unless the URL contains credentials.',
  NATS_PASSWORD: 'The password of `NATS_USER`.',
  NATS_TOKEN: 'The NATS token, unless the URL contains credentials.',
  NATS_CA: 'The CA certificate of the NATS servers. Equivalent to `--tlsca`.',
  NATS_CERT: 'The client certificate. Equivalent to `--tlscert`.',
  NATS_KEY: 'The private key of the client certificate. Equivalent to `--tlskey`.',
  NATS_JS_DOMAIN: 'The JetStream domain. Equivalent to `--js-domain`.',
  NATS_INBOX_PREFIX: 'The prefix of reply subjects. Equivalent to `--inbox-prefix`.',
  NATS_SERVER_BIN:
    'The path to the `nats-server` binary. By default, it is looked up on `PATH` and then in [the cache](install.md#nats-server).',
  ISOCHRON_LOG_LEVEL:
    'The log level of nodes and `isochron up`: `trace`, `debug`, `info` (default), `warn`, `error` or `fatal`.',
  ISOCHRON_HARDWARE: 'The [radio source](hardware.md) for every node. It overrides `hardware.source`.',
  ISOCHRON_PASSPHRASE: 'The passphrase for backups, custodian files and holder keys, for use in scripts.',
  ISOCHRON_INSPECT:
    'Set it to `1` to make an application without NATS reachable by the CLI and the web UI, or to make a command prefer such applications to a cluster. An absolute path does the same, and also selects the directory of their sockets.',
  ISOCHRON_VIZ: 'The address of the web UI to which `isochron/inspect` reports. `off` disables the inspector.',
  ISOCHRON_NO_INSTALL:
    'Set it to `1` to stop `isochron up`, `isochron tour` and the npm scripts from downloading `nats-server` or Chromium.',
  ISOCHRON_DEBUG: 'If set, CLI errors include a stack trace.',
  CHROMIUM_BIN: 'The path to the Chromium binary that the web UI tests use.',
  XDG_CACHE_HOME:
    'The directory under which a downloaded `nats-server` and the [compile cache](install.md#the-compile-cache) are stored. The default is `~/.cache`.',
  XDG_STATE_HOME: 'The directory in which `isochron up` registers running clusters. The default is `~/.local/state`.',
  XDG_CONFIG_HOME:
    'The directory under which `isochron replicate --systemd` writes its unit file. The default is `~/.config`.',
  NO_COLOR: 'If set, commands print without colour.',
  FORCE_COLOR: 'If set, commands print in colour even without a terminal. A value of `0` disables colour.',
};
