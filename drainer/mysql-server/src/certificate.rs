//! The auto-generated certificate with which the MySQL port offers TLS when none is configured, as
//! MySQL does.

use std::path::Path;

use binlog_cli::tls::Handshake;
use binlog_sink::mysql_binlog::{Numbering, saved_numbering};
use binlog_types::TlsConfig;
use binlog_upstream::Failure;
use rcgen::{CertificateParams, DnType, KeyPair};

const CERTIFICATE_FILE: &str = "mysql-cert.pem";
const KEY_FILE: &str = "mysql-key.pem";

/// False for a drainer that upgrades from 0.1.0, which offered no TLS. Its clients may lack TLS
/// 1.2, and do not fall back to a plain connection.
pub(super) fn is_offered_by_default(data_dir: &Path, binlog_dir: &Path) -> bool {
    data_dir.join(CERTIFICATE_FILE).exists()
        || saved_numbering(binlog_dir) != Some(Numbering::FIRST)
}

/// Uses the certificate in `dir`, and makes one if there is none.
pub(super) fn open(dir: &Path) -> Result<Handshake, Failure> {
    let certificate = dir.join(CERTIFICATE_FILE);
    let key = dir.join(KEY_FILE);
    let name = certificate.display().to_string();
    if !certificate.exists() {
        create(&certificate, &key)
            .map_err(|why| Failure::Permanent(format!("cannot make {name}: {why}")))?;
        tracing::info!(certificate = name, "made a self-signed certificate for the MySQL port");
    }
    let files = TlsConfig {
        ssl_ca: name.clone(),
        ssl_cert: name.clone(),
        ssl_key: key.display().to_string(),
        cert_allowed_cn: Vec::new(),
    };
    Handshake::new(&files)
        .map_err(|why| Failure::Permanent(format!("{why}. Delete {name} to get a new certificate")))
}

fn create(certificate_file: &Path, key_file: &Path) -> Result<(), Box<dyn std::error::Error>> {
    let key = read_or_create_key(key_file).map_err(|why| format!("{KEY_FILE}: {why}"))?;
    // By default, it is valid until the year 4096.
    let mut fields = CertificateParams::default();
    fields.distinguished_name.push(DnType::CommonName, "TiDB Binlog drainer");
    let certificate = fields.self_signed(&key)?;
    Ok(binlog_fs::replace_shared_file(certificate_file, certificate.pem().as_bytes())?)
}

/// Never replaces a file, because it may have the operator's own key.
fn read_or_create_key(file: &Path) -> Result<KeyPair, Box<dyn std::error::Error>> {
    if file.try_exists()? {
        let key = KeyPair::from_pem(&std::fs::read_to_string(file)?);
        return Ok(key.map_err(|_| "it has no usable key. Move it away to get a new one")?);
    }
    let key = KeyPair::generate()?;
    binlog_fs::replace_file(file, key.serialize_pem().as_bytes())?;
    Ok(key)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_new_certificate_replaces_no_key() {
        let usable = KeyPair::generate().unwrap().serialize_pem();
        for key in [usable.as_str(), "a key in another format"] {
            let dir = tempfile::tempdir().unwrap();
            fs::write(dir.path().join(KEY_FILE), key).unwrap();
            assert_eq!(open(dir.path()).is_ok(), key == usable);
            assert_eq!(fs::read_to_string(dir.path().join(KEY_FILE)).unwrap(), key);
        }
    }
}
