//! Writes the browser client, and the files that `/docs` needs from the Swagger UI archive, to `OUT_DIR`, each with a gzipped copy.

use flate2::{Compression, bufread::DeflateDecoder, write::GzEncoder};
use rawzip::ZipArchive;
use std::{
    env,
    error::Error,
    fs::{self, File},
    hash::{DefaultHasher, Hasher as _},
    io::{Read, Write},
    path::PathBuf,
};
use utoipa_swagger_ui_vendored::SWAGGER_UI_VENDORED;

/// The end of each file's path in the archive, and the name under which it is served.
const FILES: [(&str, &str); 2] =
    [("/dist/swagger-ui-bundle.js", "swagger.js"), ("/dist/swagger-ui.css", "swagger.css")];

const CLIENT: &str = "assets/client/rollcall.js";

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed={CLIENT}");
    for (path, name) in FILES {
        write(name, &extract(path)?)?;
    }
    let (client, mut hasher) = (fs::read(CLIENT)?, DefaultHasher::new());
    hasher.write(&client);
    println!("cargo::rustc-env=CLIENT_HASH={:016x}", hasher.finish());
    write("rollcall.js", &client)
}

fn write(name: &str, content: &[u8]) -> Result<(), Box<dyn Error>> {
    let output = PathBuf::from(env::var_os("OUT_DIR").ok_or("OUT_DIR is not set: build with cargo")?);
    fs::write(output.join(name), content)?;
    let mut gzip = GzEncoder::new(File::create(output.join(format!("{name}.gz")))?, Compression::best());
    gzip.write_all(content)?;
    gzip.finish()?;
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
