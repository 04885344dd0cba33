//! Extracts the log format from an invalid configuration, so that the error is logged in the requested format.

use std::{
    ffi::OsString,
    path::{Path, PathBuf},
};

use toml::de::DeTable;

use super::{LogFormat, NodeArguments};
use crate::util::saved_text::text_file;

impl LogFormat {
    pub(crate) fn of_refused_settings(given: &NodeArguments) -> Self {
        Self::find(given.log_format.clone(), given.config.as_deref())
    }

    pub(crate) fn of_refused_command_line(words: impl IntoIterator<Item = OsString>) -> Self {
        let words: Vec<_> = words.into_iter().map(|word| word.to_string_lossy().into_owned()).collect();
        let value =
            |flag, variable| flag_value(&words, flag).map(str::to_owned).or_else(|| std::env::var(variable).ok());
        let file = value("--config", "ROOMRAFT_CONFIG").map(PathBuf::from);
        Self::find(value("--log-format", "ROOMRAFT_LOG_FORMAT"), file.as_deref())
    }

    fn find(given: Option<String>, file: Option<&Path>) -> Self {
        // Reread the configuration only from a regular file: a pipe can be read only once.
        let name = given.or_else(|| file_value(file.filter(|file| file.is_file())?));
        if name.as_deref() == Some("json") { Self::Json } else { Self::Text }
    }
}

fn flag_value<'a>(words: &'a [String], flag: &str) -> Option<&'a str> {
    words.iter().enumerate().find_map(|(index, word)| match word.strip_prefix(flag)? {
        "" => words.get(index + 1).map(String::as_str),
        rest => rest.strip_prefix('='),
    })
}

/// Reads `log-format` from the configuration file. Parses each line separately, to tolerate syntax errors elsewhere.
fn file_value(file: &Path) -> Option<String> {
    let text = text_file::read(file).ok()?;
    text.lines().find_map(|line| {
        let table = DeTable::parse(line).ok()?.into_inner();
        table.get("log-format")?.get_ref().as_str().map(str::to_owned)
    })
}
