//! Checks call inputs for internal room types, room ids and metadata keys.

use super::{FindMatchInput, GetRoomInfoInput, JoinRoomInput, ListRoomsInput};
use crate::model::{InternalName, Names};

impl Names for JoinRoomInput {
    fn check_names(&self) -> Result<(), InternalName> {
        self.room_type.check_names()?;
        self.room_id.check_names()?;
        self.query.as_ref().map_or(Ok(()), |query| query.metadata.check_names())
    }
}

impl Names for ListRoomsInput {
    fn check_names(&self) -> Result<(), InternalName> {
        self.room_type.check_names().and(self.metadata.check_names())
    }
}

impl Names for GetRoomInfoInput {
    fn check_names(&self) -> Result<(), InternalName> {
        self.room_id.check_names()
    }
}

impl Names for FindMatchInput {
    fn check_names(&self) -> Result<(), InternalName> {
        // Check the attributes, because they become the metadata of the match's room.
        self.attributes.check_names()
    }
}
