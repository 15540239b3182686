//! Extracts the files that `/docs` needs from the Swagger UI archive into `OUT_DIR`, each with a gzipped copy.

use flate2::{Compression, bufread::DeflateDecoder, write::GzEncoder};
use rawzip::ZipArchive;
use std::{
    env,
    error::Error,
    fs::{self, File},
    io::{Read, Write},
    path::PathBuf,
};
use utoipa_swagger_ui_vendored::SWAGGER_UI_VENDORED;

/// The end of each file's path in the archive, and the name under which it is served.
const FILES: [(&str, &str); 2] =
    [("/dist/swagger-ui-bundle.js", "swagger.js"), ("/dist/swagger-ui.css", "swagger.css")];

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=build.rs");
    let output = PathBuf::from(env::var_os("OUT_DIR").ok_or("OUT_DIR is not set: build with cargo")?);
    for (path, name) in FILES {
        let content = extract(path)?;
        fs::write(output.join(name), &content)?;
        let mut gzip = GzEncoder::new(File::create(output.join(format!("{name}.gz")))?, Compression::default());
        gzip.write_all(&content)?;
        gzip.finish()?;
    }
    Ok(())
}

fn extract(path: &str) -> Result<Vec<u8>, Box<dyn Error>> {
    let archive = ZipArchive::from_slice(SWAGGER_UI_VENDORED)?;
    let mut headers = archive.entries();
    while let Some(header) = headers.next_entry()? {
        if header.file_path().as_ref().ends_with(path.as_bytes()) {
            let entry = archive.get_entry(header.wayfinder())?;
            let mut content = Vec::new();
            entry.verifying_reader(DeflateDecoder::new(entry.data())).read_to_end(&mut content)?;
            return Ok(content);
        }
    }
    Err(format!("the Swagger UI archive has no {path}: update FILES in build.rs").into())
}
